//! CRUSH: hierarchy, rules and the placement function.
//!
//! [`CrushMap`] is the map as data ([`map`]), with Ceph's encoding ([`codec`]).
//! [`CrushMap::do_rule`] places an input ([`mapper`]). Editing is in [`builder`], the text format of
//! `crushtool` in [`text`].

pub mod builder;
pub mod codec;
pub mod demands;
pub mod hash;
pub mod ln;
pub mod map;
pub mod mapper;
pub mod places;
pub mod text;

pub use map::{
    Bucket, BucketAlg, BucketWeights, ChooseArg, ChooseArgMap, CrushMap, DEFAULT_CHOOSE_ARGS,
    ITEM_NONE, Op, Rule, RuleMask, Step, Tunables,
};
pub use mapper::Scratch;

impl CrushMap {
    /// Places `x` by rule `rule_id`: at most `result_max` devices, best first. `indep` rules keep
    /// positions and leave [`ITEM_NONE`] in holes. An unknown rule gives nothing.
    ///
    /// `weights` says per device how much of it is in: 0 out, 0x10000 in, between: that share of
    /// inputs. Devices beyond its end are out. `choose_args`: see [`CrushMap::choose_args_for`].
    pub fn do_rule<'s>(
        &self,
        rule_id: u32,
        x: u32,
        result_max: usize,
        weights: &[u32],
        choose_args: Option<&ChooseArgMap>,
        scratch: &'s mut Scratch,
    ) -> &'s [i32] {
        mapper::place(self, self.rule(rule_id), x, result_max, weights, choose_args, scratch)
    }

    /// Reads the text form; the encoding of the result is what `crushtool -c` writes.
    ///
    /// Tunables that the text leaves out have their legacy values. Shadow trees of device classes
    /// are made before the first rule, with the ids that the text names.
    pub fn from_text(text: &str) -> Result<Self, text::CompileError> {
        text::compile(text)
    }

    /// The map as text, byte for byte as `crushtool -d` writes it.
    pub fn to_text(&self) -> String {
        text::decompile(self)
    }
}
