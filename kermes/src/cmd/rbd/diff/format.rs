//! Files of `export-diff`: docs/formats.md#diffs-of-images

use std::io::{Error, ErrorKind, Read, Result, Write};
use types::errno::{EBADMSG, EINVAL};

const BANNER: &[u8; 12] = b"rbd diff v1\n";
const BANNER_V2: &[u8; 12] = b"rbd diff v2\n";
/// Of the name of a snapshot, bytes.
const NAME_MAX: u32 = 4096;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Record {
    /// The snapshot that the image has to be at.
    From(String),
    /// The snapshot that the image is at afterwards.
    To(String),
    /// Whether that snapshot is protected. Only version 2 has it.
    Protection(bool),
    /// Of the image, bytes.
    Size(u64),
    /// Bytes that follow the record.
    Data {
        offset: u64,
        len: u64,
    },
    Zeros {
        offset: u64,
        len: u64,
    },
    End,
}

pub fn put_banner(out: &mut dyn Write) -> Result<()> {
    out.write_all(BANNER)
}

/// Appends a record of version 1.
pub fn put(out: &mut dyn Write, record: &Record) -> Result<()> {
    let mut bytes = Vec::new();
    let name = |bytes: &mut Vec<u8>, tag, name: &str| {
        let name = rbd::name::to_bytes(name);
        bytes.push(tag);
        bytes.extend((name.len() as u32).to_le_bytes());
        bytes.extend(name);
    };
    let extent = |bytes: &mut Vec<u8>, tag, offset: u64, len: u64| {
        bytes.push(tag);
        bytes.extend(offset.to_le_bytes());
        bytes.extend(len.to_le_bytes());
    };
    match record {
        Record::From(from) => name(&mut bytes, b'f', from),
        Record::To(to) => name(&mut bytes, b't', to),
        Record::Protection(_) => return Err(ErrorKind::Unsupported.into()),
        Record::Size(size) => {
            bytes.push(b's');
            bytes.extend(size.to_le_bytes());
        }
        Record::Data { offset, len } => extent(&mut bytes, b'w', *offset, *len),
        Record::Zeros { offset, len } => extent(&mut bytes, b'z', *offset, *len),
        Record::End => bytes.push(b'e'),
    }
    out.write_all(&bytes)
}

/// Reads records of either version.
pub struct Records<R> {
    source: R,
    is_v2: bool,
}

impl<R: Read> Records<R> {
    /// EINVAL: it is something else.
    pub fn open(mut source: R) -> Result<Self> {
        let banner = exactly(&mut source)?;
        match &banner {
            BANNER | BANNER_V2 => Ok(Self { source, is_v2: &banner == BANNER_V2 }),
            _ => Err(Error::from_raw_os_error(-EINVAL)),
        }
    }

    /// The data of the last record have to be read before. EBADMSG: the file is cut off or damaged.
    pub fn record(&mut self) -> Result<Record> {
        loop {
            let [tag] = exactly(&mut self.source)?;
            let len = if self.is_v2 && tag != b'e' { self.number()? } else { 0 };
            return Ok(match tag {
                b'f' => Record::From(self.name()?),
                b't' => Record::To(self.name()?),
                b'p' if self.is_v2 => Record::Protection(exactly(&mut self.source)? != [0]),
                b's' => Record::Size(self.number()?),
                b'w' => Record::Data { offset: self.number()?, len: self.number()? },
                b'z' => Record::Zeros { offset: self.number()?, len: self.number()? },
                b'e' => Record::End,
                // What later programs may add.
                _ if self.is_v2 => {
                    std::io::copy(&mut (&mut self.source).take(len), &mut std::io::sink())?;
                    continue;
                }
                _ => return Err(Error::from_raw_os_error(-EBADMSG)),
            });
        }
    }

    /// The next bytes of a record's data.
    pub fn data(&mut self, len: u64) -> Result<Vec<u8>> {
        let mut data = Vec::new();
        (&mut self.source).take(len).read_to_end(&mut data)?;
        if data.len() as u64 == len { Ok(data) } else { Err(Error::from_raw_os_error(-EBADMSG)) }
    }

    fn number(&mut self) -> Result<u64> {
        exactly(&mut self.source).map(u64::from_le_bytes)
    }

    fn name(&mut self) -> Result<String> {
        let len = u32::from_le_bytes(exactly(&mut self.source)?);
        if len > NAME_MAX {
            return Err(Error::from_raw_os_error(-EBADMSG));
        }
        Ok(rbd::name::from_bytes(&self.data(len.into())?))
    }
}

fn exactly<const N: usize>(source: &mut impl Read) -> Result<[u8; N]> {
    let mut bytes = [0; N];
    source.read_exact(&mut bytes).map_err(|error| match error.kind() {
        ErrorKind::UnexpectedEof => Error::from_raw_os_error(-EBADMSG),
        _ => error,
    })?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(bytes: &[u8]) -> Result<Vec<Record>> {
        let (mut records, mut all) = (Records::open(bytes)?, Vec::new());
        while all.last() != Some(&Record::End) {
            let record = records.record()?;
            if let Record::Data { len, .. } = record {
                records.data(len)?;
            }
            all.push(record);
        }
        Ok(all)
    }

    #[test]
    fn what_is_written_is_read_and_what_is_cut_off_is_refused() {
        let records = [
            Record::From("one".into()),
            Record::To("two".into()),
            Record::Size(1 << 20),
            Record::Data { offset: 5, len: 3 },
            Record::Zeros { offset: 4096, len: 1 << 40 },
            Record::End,
        ];
        let mut file = Vec::new();
        put_banner(&mut file).unwrap();
        for record in &records {
            put(&mut file, record).unwrap();
            if matches!(record, Record::Data { .. }) {
                file.extend(b"abc");
            }
        }
        assert_eq!(read(&file).unwrap(), records);
        for len in 0..file.len() {
            assert_eq!(read(&file[..len]).unwrap_err().raw_os_error(), Some(74), "{len} bytes");
        }
        assert_eq!(read(b"something else").unwrap_err().raw_os_error(), Some(22));
        assert_eq!(read(b"rbd diff v1\nx").unwrap_err().raw_os_error(), Some(74));
    }

    #[test]
    fn version_2_says_the_length_of_records() {
        let mut file = BANNER_V2.to_vec();
        for (tag, body) in [(b'p', &[1][..]), (b'?', b"unknown"), (b's', &[0, 1, 0, 0, 0, 0, 0, 0])]
        {
            file.push(tag);
            file.extend((body.len() as u64).to_le_bytes());
            file.extend(body);
        }
        file.push(b'e');
        assert_eq!(
            read(&file).unwrap(),
            [Record::Protection(true), Record::Size(256), Record::End]
        );
    }
}
