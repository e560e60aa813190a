//! The optional settings of a pool (`PgPool::options`): their syntax, units and ranges.

use super::Failure;
use crate::text;
use maps::pool::PoolOption;
use maps::pool_options::{self, OptionKind};
use maps::{OsdMap, PgPool};
use serde_json::Value;
use std::ops::RangeInclusive;

/// The values of `csum_type`, which is stored as its position here plus one.
const CHECKSUMS: [&str; 6] = ["none", "xxhash32", "xxhash64", "crc32c", "crc32c_16", "crc32c_8"];

/// Options in bytes, which take units such as `4K`.
const SIZES: [&str; 5] = [
    "compression_max_blob_size",
    "compression_min_blob_size",
    "csum_max_block",
    "csum_min_block",
    "target_size_bytes",
];

/// The JSON and the plain form of an option's value.
pub fn show(name: &str, option: &PoolOption) -> (Value, String) {
    match option {
        PoolOption::Int(n) if name == "csum_type" => {
            let known = usize::try_from(*n).ok().and_then(|n| CHECKSUMS.get(n.checked_sub(1)?));
            let name = *known.unwrap_or(&"???");
            (name.into(), name.into())
        }
        PoolOption::Text(text) => (text.clone().into(), text.clone()),
        PoolOption::Int(n) => ((*n).into(), n.to_string()),
        PoolOption::Float(f) => (text::number(*f), text::general(*f)),
    }
}

/// What an operator has to know about a value, if it does not work as in Ceph.
pub fn remark(pool: &PgPool, name: &str, value: &str) -> Option<String> {
    let nearest = pool_options::nearest_algorithm(value);
    match name {
        "compression_algorithm" if nearest != value => {
            Some(format!("Kermes uses {nearest} for it"))
        }
        "compression_mode" if value == "passive" && !pool.is_replicated() => {
            Some("erasure-coded chunks have no hints, so only aggressive compresses them".into())
        }
        _ => why_unused(name).map(|why| format!("stored, but {why}")),
    }
}

/// Why an option has no effect, for those that are only stored.
fn why_unused(name: &str) -> Option<&'static str> {
    Some(match name.split('_').next()? {
        "compression" if name.ends_with("_blob_size") => "Kermes compresses each block by itself",
        "csum" => "Kermes always checksums with crc32c",
        "dedup" | "fingerprint" => "Kermes does not deduplicate",
        "write" => "Kermes caches no object data",
        _ if name.ends_with("_priority") => "Kermes has no priorities for pools",
        _ => return None,
    })
}

/// Sets an option. Zero, an empty text and, for options with named values, `unset` remove it.
pub fn set(map: &OsdMap, pool: &mut PgPool, name: &str, text: &str) -> Result<(), Failure> {
    let (id, kind) = pool_options::find(name)
        .ok_or_else(|| Failure::invalid(format!("unrecognized variable '{name}'")))?;
    let value = match kind {
        _ if text.eq_ignore_ascii_case("unset") && choices(name).is_some() => None,
        OptionKind::Text if text.is_empty() => None,
        OptionKind::Text => Some(PoolOption::Text(choose(name, text).map(|_| text.to_owned())?)),
        OptionKind::Int => {
            Some(integer(map, pool, name, text)?).filter(|n| *n != 0).map(PoolOption::Int)
        }
        OptionKind::Float => Some(float(name, text)?).filter(|f| *f != 0.0).map(PoolOption::Float),
    };
    match value {
        Some(value) => pool.options.insert(id, value),
        None => pool.options.remove(&id),
    };
    Ok(())
}

fn choices(name: &str) -> Option<&'static [&'static str]> {
    Some(match name {
        "compression_mode" => &["none", "passive", "aggressive", "force"],
        "compression_algorithm" => &["none", "snappy", "zlib", "zstd", "lz4"],
        "csum_type" => &CHECKSUMS,
        "dedup_chunk_algorithm" => &["none", "fastcdc", "fixed"],
        "fingerprint_algorithm" => &["none", "sha1", "sha256", "sha512"],
        _ => return None,
    })
}

/// The position of `text` among the option's named values.
fn choose(name: &str, text: &str) -> Result<usize, Failure> {
    let known = choices(name).unwrap_or_default();
    known.iter().position(|known| *known == text).ok_or_else(|| {
        Failure::invalid(format!("unrecognized {name} '{text}': use {} or unset", known.join(", ")))
    })
}

pub fn parse_int(text: &str) -> Result<i64, Failure> {
    let wrong = |_| Failure::invalid(format!("error parsing integer value '{text}'"));
    text.trim().parse().map_err(wrong)
}

fn integer(map: &OsdMap, pool: &PgPool, name: &str, text: &str) -> Result<i64, Failure> {
    let invalid = |why: String| Err(Failure::invalid(why));
    match name {
        "csum_type" => return Ok(choose(name, text)? as i64 + 1),
        "dedup_tier" => {
            let unknown = || Failure::not_found(format!("unrecognized pool '{text}'"));
            return Ok(map.pool_id(text).ok_or_else(unknown)?.0);
        }
        _ if SIZES.contains(&name) => {
            let bytes = types::options::size(text).and_then(|n| i64::try_from(n).ok());
            return bytes.ok_or_else(|| Failure::invalid(format!("error parsing size '{text}'")));
        }
        _ => {}
    }
    let (n, pg_num) = (parse_int(text)?, i64::from(pool.pg_num_target));
    match name {
        "recovery_priority" if !(-10..=10).contains(&n) => {
            invalid("pool recovery_priority must be between -10 and 10".into())
        }
        "pg_num_min" | "pg_num_max" if n < 0 => invalid(format!("{name} {n} is negative")),
        "pg_num_min" if n > pg_num => {
            invalid(format!("specified pg_num_min {n} > pg_num {pg_num}"))
        }
        "pg_num_max" if n != 0 && n < pg_num => {
            invalid(format!("specified pg_num_max {n} < pg_num {pg_num}"))
        }
        _ => Ok(n),
    }
}

fn float(name: &str, text: &str) -> Result<f64, Failure> {
    let wrong = || Failure::invalid(format!("error parsing floating point value '{text}'"));
    let value: f64 = text.parse().ok().filter(|f: &f64| f.is_finite()).ok_or_else(wrong)?;
    let range: RangeInclusive<f64> = match name {
        "compression_required_ratio" => 0.0..=1.0,
        "pg_autoscale_bias" => 0.0..=1000.0,
        _ => 0.0..=1e9,
    };
    match range.contains(&value) {
        true => Ok(value),
        false => Err(Failure::invalid(format!(
            "{name} must be between {} and {}, not {text}",
            range.start(),
            range.end()
        ))),
    }
}
