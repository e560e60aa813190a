//! Files of `export-diff`: docs/formats.md#diffs-of-images

use std::hash::Hasher;
use std::io::{Error, ErrorKind, Read, Result, Write};
use twox_hash::XxHash64;
use types::errno::{EBADMSG, EINVAL};

const BANNER: &[u8; 12] = b"rbd diff v1\n";
const BANNER_V2: &[u8; 12] = b"rbd diff v2\n";
/// The checksum follows the last record, where Ceph's programs have stopped reading.
const SUM_MAGIC: &[u8; 16] = b"kermes xxh64 v1 ";
const TRAILER_BYTES: usize = SUM_MAGIC.len() + size_of::<u64>();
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

/// A stream, and the checksum of the bytes that have passed.
struct Summed<S> {
    stream: S,
    sum: XxHash64,
}

impl<S> Summed<S> {
    fn new(stream: S) -> Self {
        Self { stream, sum: XxHash64::with_seed(0) }
    }

    fn trailer(&self) -> Vec<u8> {
        [&SUM_MAGIC[..], &self.sum.finish().to_le_bytes()].concat()
    }
}

impl<S: Read> Read for Summed<S> {
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize> {
        self.stream.read(buffer).inspect(|len| self.sum.write(&buffer[..*len]))
    }
}

/// Writes a file of version 1.
pub struct Writer<W> {
    out: Summed<W>,
    proof: Proof,
}

impl<W: Write> Writer<W> {
    pub fn begin(out: W, proof: Proof) -> Result<Self> {
        let mut writer = Self { out: Summed::new(out), proof };
        writer.data(BANNER).map(|()| writer)
    }

    /// A second record of the size announces the checksum. A reader could not wait for one that may
    /// not come, and would not notice that it is cut off.
    pub fn record(&mut self, record: &Record) -> Result<()> {
        let announces = matches!(record, Record::Size(_)) && self.proof == Proof::Checksum;
        self.data(&encode(record)?.repeat(1 + usize::from(announces)))
    }

    pub fn data(&mut self, data: &[u8]) -> Result<()> {
        self.out.sum.write(data);
        self.out.stream.write_all(data)
    }

    /// The end and the checksum are one write, because a reader may close its pipe between them.
    pub fn finish(mut self) -> Result<()> {
        let mut end = encode(&Record::End)?;
        self.out.sum.write(&end);
        if self.proof == Proof::Checksum {
            end.extend(self.out.trailer());
        }
        self.out.stream.write_all(&end)?;
        self.out.stream.flush()
    }
}

fn encode(record: &Record) -> Result<Vec<u8>> {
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
    Ok(bytes)
}

/// What shows that a file is intact.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Proof {
    Checksum,
    /// Only its structure, as in a file of Ceph or of release 0.6.0.
    None,
}

/// What follows a diff in its file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rest {
    /// At most zeros.
    Nothing,
    Diff,
}

impl Rest {
    /// EBADMSG: something else follows, which shows that the end was false.
    pub fn read(mut source: impl Read) -> Result<Self> {
        let mut next = |len| {
            let mut bytes = Vec::new();
            (&mut source).take(len).read_to_end(&mut bytes).map(|_| bytes)
        };
        let mut bytes = next(BANNER.len() as u64)?;
        // Only a part of the next banner may have arrived.
        if !bytes.is_empty() && (BANNER.starts_with(&bytes) || BANNER_V2.starts_with(&bytes)) {
            return Ok(Self::Diff);
        }

        while !bytes.is_empty() && types::is_zero(&bytes) {
            bytes = next(1 << 20)?;
        }
        bytes.is_empty().then_some(Self::Nothing).ok_or_else(damaged)
    }
}

/// Reads records of either version.
pub struct Records<R> {
    source: Summed<R>,
    is_v2: bool,
    /// The records of the size so far.
    sizes: usize,
}

impl<R: Read> Records<R> {
    /// EINVAL: it is something else.
    pub fn open(source: R) -> Result<Self> {
        let mut source = Summed::new(source);
        let banner = exactly(&mut source)?;
        match &banner {
            BANNER | BANNER_V2 => Ok(Self { source, is_v2: &banner == BANNER_V2, sizes: 0 }),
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
                b's' => {
                    self.sizes += 1;
                    Record::Size(self.number()?)
                }
                b'w' => Record::Data { offset: self.number()?, len: self.number()? },
                b'z' => Record::Zeros { offset: self.number()?, len: self.number()? },
                b'e' => Record::End,
                // What later programs may add.
                _ if self.is_v2 => {
                    self.skip(len)?;
                    continue;
                }
                _ => return Err(damaged()),
            });
        }
    }

    /// Checks the checksum after [`Record::End`], if there is one. EBADMSG: the diff is damaged.
    pub fn finish(&mut self) -> Result<Proof> {
        if self.sizes < 2 {
            return Ok(Proof::None);
        }

        let expected = self.source.trailer();
        match expected == exactly::<TRAILER_BYTES>(&mut self.source)? {
            true => Ok(Proof::Checksum),
            false => Err(damaged()),
        }
    }

    /// The source, for [`Rest::read`] after [`Records::finish`].
    pub fn into_source(self) -> R {
        self.source.stream
    }

    /// Passes over a record's data.
    pub fn skip(&mut self, len: u64) -> Result<()> {
        let skipped = std::io::copy(&mut (&mut self.source).take(len), &mut std::io::sink())?;
        if skipped == len { Ok(()) } else { Err(damaged()) }
    }

    /// The next bytes of a record's data.
    pub fn data(&mut self, len: u64) -> Result<Vec<u8>> {
        let mut data = Vec::new();
        (&mut self.source).take(len).read_to_end(&mut data)?;
        if data.len() as u64 == len { Ok(data) } else { Err(damaged()) }
    }

    fn number(&mut self) -> Result<u64> {
        exactly(&mut self.source).map(u64::from_le_bytes)
    }

    fn name(&mut self) -> Result<String> {
        let len = u32::from_le_bytes(exactly(&mut self.source)?);
        if len > NAME_MAX {
            return Err(damaged());
        }
        Ok(rbd::name::from_bytes(&self.data(len.into())?))
    }
}

/// The error for a file that is cut off or damaged.
pub fn damaged() -> Error {
    Error::from_raw_os_error(-EBADMSG)
}

fn exactly<const N: usize>(source: &mut impl Read) -> Result<[u8; N]> {
    let mut bytes = [0; N];
    source.read_exact(&mut bytes).map_err(|error| match error.kind() {
        ErrorKind::UnexpectedEof => damaged(),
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
        all.dedup();
        records.finish()?;
        Rest::read(records.into_source()).map(|_| all)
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
        let mut writer = Writer::begin(&mut file, Proof::Checksum).unwrap();
        for record in &records[..records.len() - 1] {
            writer.record(record).unwrap();
            if matches!(record, Record::Data { .. }) {
                writer.data(b"abc").unwrap();
            }
        }
        writer.finish().unwrap();
        assert_eq!(read(&file).unwrap(), records);

        for behind in [&[0; 512][..], BANNER_V2, &BANNER[..3]] {
            assert_eq!(read(&[&file, behind].concat()).unwrap(), records);
        }
        assert!(read(&[&file[..], &[0; 512], &[1]].concat()).is_err());
        for len in 0..file.len() {
            assert_eq!(read(&file[..len]).unwrap_err().raw_os_error(), Some(74), "{len} bytes");
        }
        for (at, byte) in (0..file.len()).flat_map(|at| (0..=255).map(move |byte| (at, byte))) {
            let mut damaged = file.clone();
            damaged[at] = byte;
            assert_eq!(read(&damaged).is_ok(), damaged == file, "{byte} at {at}");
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
