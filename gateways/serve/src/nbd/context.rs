//! Metadata contexts, which name what a block status reports. The only one here is the allocation of the image.

pub const ALLOCATION: &[u8] = b"base:allocation";
/// Its number in replies.
pub const ALLOCATION_ID: [u8; 4] = [0; 4];

/// The data of the options that list or select contexts.
pub struct Query<'a> {
    pub export: &'a [u8],
    contexts: Vec<&'a [u8]>,
}

impl<'a> Query<'a> {
    pub fn parse(mut data: &'a [u8]) -> Option<Self> {
        let export = take_string(&mut data)?;
        let count = take_u32(&mut data)?;
        let contexts = (0..count).map(|_| take_string(&mut data)).collect::<Option<_>>()?;
        data.is_empty().then_some(Self { export, contexts })
    }

    pub fn selects_allocation(&self) -> bool {
        self.contexts.contains(&ALLOCATION)
    }

    /// A listing may also ask for all contexts, or for those of a namespace.
    pub fn lists_allocation(&self) -> bool {
        self.selects_allocation()
            || self.contexts.is_empty()
            || self.contexts.contains(&&b"base:"[..])
    }
}

/// Takes a string that follows its length.
pub fn take_string<'a>(data: &mut &'a [u8]) -> Option<&'a [u8]> {
    let len = take_u32(data)?;
    data.split_off(..len as usize)
}

fn take_u32(data: &mut &[u8]) -> Option<u32> {
    data.split_off(..4)?.try_into().ok().map(u32::from_be_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_complete_query_is_accepted() {
        let data = b"\0\0\0\x01e\0\0\0\x01\0\0\0\x05base:?";
        let query = Query::parse(&data[..18]).unwrap();
        assert!(query.export == b"e" && query.lists_allocation() && !query.selects_allocation());
        assert!((0..18).chain([19]).all(|len| Query::parse(&data[..len]).is_none()));
        assert!(Query::parse(b"\0\0\0\0\xff\xff\xff\xff").is_none());
    }
}
