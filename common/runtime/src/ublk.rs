//! A block device of the kernel whose requests this process serves (Linux 6.5, `Documentation/block/ublk.rst`).
//! Start with [`Control::add`].
//!
//! Data are copied by `pread` and `pwrite` on the device's character file (`UBLK_F_USER_COPY`), so the kernel holds
//! no address of ours between two calls. Layouts are those of `linux/ublk_cmd.h`, in the machine's byte order.

mod orphans;
mod queues;

pub use queues::{Channel, Operation, Queues, Request};

use io_uring::{IoUring, cqueue, opcode, squeue, types::Fd};
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;

/// Requests that each queue has under way.
const DEPTH: u16 = 64;
/// Data of one request, bytes.
const REQUEST_BYTES_MAX: u32 = 1 << 20;
const SECTOR_SHIFT: u8 = 9;
const BLOCK_SHIFT: u8 = 12;
/// A discard or a write of zeros is 1 GiB at most.
const DISCARD_SECTORS_MAX: u32 = 1 << 21;

const GET_DEV_INFO: u32 = 0x02;
const ADD_DEV: u32 = 0x04;
const DEL_DEV: u32 = 0x05;
const START_DEV: u32 = 0x06;
const STOP_DEV: u32 = 0x07;
const SET_PARAMS: u32 = 0x08;
const UPDATE_SIZE: u32 = 0x15;
/// The kernel chooses the number.
const ANY_ID: u32 = u32::MAX;
const F_CMD_IOCTL_ENCODE: u64 = 1 << 6;
const F_USER_COPY: u64 = 1 << 7;
/// Linux 6.16 has this flag, and earlier kernels clear it.
const F_UPDATE_SIZE: u64 = 1 << 10;
const PARAMS_BASIC_AND_DISCARD: u32 = 3;

/// `_IOWR('u', number, ..)` for a command of this size.
const fn code(number: u32, bytes: u32) -> u32 {
    3 << 30 | bytes << 16 | (b'u' as u32) << 8 | number
}

/// A structure of the kernel's with these fields at their offsets, and zeros between them.
fn laid_out<const N: usize>(fields: &[(usize, &[u8])]) -> [u8; N] {
    let mut all = [0; N];
    fields.iter().for_each(|(at, bytes)| all[*at..][..bytes.len()].copy_from_slice(bytes));
    all
}

/// Keeps the memory allocations of this thread, and of the threads that it starts later, from waiting for block I/O.
/// Otherwise reclaim could wait for a write to the very device that they serve. It needs CAP_SYS_RESOURCE.
pub fn become_io_flusher() -> io::Result<()> {
    const PR_SET_IO_FLUSHER: libc::c_int = 57;
    let (on, unused): (libc::c_ulong, libc::c_ulong) = (1, 0);
    // SAFETY: this option of prctl takes only numbers, and touches no memory of the process.
    let result = unsafe { libc::prctl(PR_SET_IO_FLUSHER, on, unused, unused, unused) };
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

/// A device that this process has added. Dropping it removes the device, and waits for its [`Queues`] to be dropped.
pub struct Control {
    file: File,
    id: u32,
    queues: u16,
    flags: u64,
}

impl Control {
    /// A device without a volatile cache. It gets no more queues than there are CPUs.
    ///
    /// `identity` names its contents. It takes the number of a killed server's device with the same one, which may block for seconds.
    pub fn add(identity: &str, bytes: u64, queues: u16, is_read_only: bool) -> io::Result<Self> {
        let file = File::options().read(true).write(true).open("/dev/ublk-control")?;
        // Servers that start together must not take each other's numbers.
        file.lock()?;
        let key = types::hash::crc32c(0, identity.as_bytes());
        let wanted = orphans::reclaim(&file, key).unwrap_or(ANY_ID);
        // `ublksrv_ctrl_dev_info`.
        let mut info: [u8; 64] = laid_out(&[
            (0, &queues.to_ne_bytes()),
            (2, &DEPTH.to_ne_bytes()),
            (8, &REQUEST_BYTES_MAX.to_ne_bytes()),
            (12, &wanted.to_ne_bytes()),
            (24, &(F_CMD_IOCTL_ENCODE | F_USER_COPY | F_UPDATE_SIZE).to_ne_bytes()),
            (orphans::KEY_AT, &key.to_ne_bytes()),
            (orphans::PID_AT, &std::process::id().to_ne_bytes()),
        ]);
        command(&file, wanted, ADD_DEV, &mut info, 0)?;
        file.unlock()?;
        let id = u32::from_ne_bytes(info[12..16].try_into().expect("four bytes"));
        let flags = u64::from_ne_bytes(info[24..32].try_into().expect("eight bytes"));
        let control = Self { file, id, queues: u16::from_ne_bytes([info[0], info[1]]), flags };
        if flags & F_USER_COPY == 0 {
            return Err(io::ErrorKind::Unsupported.into());
        }
        // `ublk_params`: its length and types, `ublk_param_basic` from 8 on, `ublk_param_discard` from 40 on.
        let mut params: [u8; 64] = laid_out(&[
            (0, &64_u32.to_ne_bytes()),
            (4, &PARAMS_BASIC_AND_DISCARD.to_ne_bytes()),
            (8, &u32::from(is_read_only).to_ne_bytes()),
            (12, &[SECTOR_SHIFT, BLOCK_SHIFT, BLOCK_SHIFT, BLOCK_SHIFT]),
            (16, &(REQUEST_BYTES_MAX >> SECTOR_SHIFT).to_ne_bytes()),
            (24, &(bytes >> SECTOR_SHIFT).to_ne_bytes()),
            (44, &(1_u32 << BLOCK_SHIFT).to_ne_bytes()),
            (48, &DISCARD_SECTORS_MAX.to_ne_bytes()),
            (52, &DISCARD_SECTORS_MAX.to_ne_bytes()),
            (56, &1_u16.to_ne_bytes()),
        ]);
        command(&control.file, id, SET_PARAMS, &mut params, 0)?;
        Ok(control)
    }

    /// The number of queues that the kernel has granted.
    pub fn queues(&self) -> u16 {
        self.queues
    }

    pub fn path(&self) -> String {
        format!("/dev/ublkb{}", self.id)
    }

    /// Makes the block device appear. The kernel reads its partitions meanwhile, which another thread has to serve.
    pub fn start(&self) -> io::Result<()> {
        command(&self.file, self.id, START_DEV, &mut [], std::process::id().into())
    }

    /// Changes the size of the block device. Call it only between [`Control::start`] and [`Control::stop`].
    pub fn resize(&self, bytes: u64) -> io::Result<()> {
        if self.flags & F_UPDATE_SIZE == 0 {
            return Err(io::Error::new(io::ErrorKind::Unsupported, "resizing needs Linux 6.16"));
        }
        command(&self.file, self.id, UPDATE_SIZE, &mut [], bytes >> SECTOR_SHIFT)
    }

    /// Makes it go. The kernel writes what it has cached meanwhile, which another thread has to serve.
    pub fn stop(&self) -> io::Result<()> {
        command(&self.file, self.id, STOP_DEV, &mut [], 0)
    }
}

impl Drop for Control {
    fn drop(&mut self) {
        // It fails if another program has removed the device.
        let _ = command(&self.file, self.id, DEL_DEV, &mut [], 0);
    }
}

/// Gives a command to `/dev/ublk-control` and waits for its end. The kernel may read and write `buf`.
fn command(control: &File, id: u32, number: u32, buf: &mut [u8], data: u64) -> io::Result<()> {
    let mut ring = IoUring::<squeue::Entry128, cqueue::Entry>::builder().build(1)?;
    let mut lent = buf.to_vec();
    // `ublksrv_ctrl_cmd`, for no queue.
    let cmd = laid_out(&[
        (0, &id.to_ne_bytes()),
        (4, &u16::MAX.to_ne_bytes()),
        (6, &(lent.len() as u16).to_ne_bytes()),
        (8, &(lent.as_mut_ptr() as u64).to_ne_bytes()),
        (16, &data.to_ne_bytes()),
    ]);
    let entry = opcode::UringCmd80::new(Fd(control.as_raw_fd()), code(number, 32)).cmd(cmd).build();
    // SAFETY: the entry names `lent`, which is neither used nor freed before the completion has come: if waiting
    // fails, it is leaked. The kernel holds the file by itself. There is no safe way to submit.
    unsafe { ring.submission().push(&entry) }.expect("the ring is empty");
    let result = loop {
        if let Some(done) = ring.completion().next() {
            break done.result();
        }
        if let Err(e) = ring.submit_and_wait(1)
            && e.kind() != io::ErrorKind::Interrupted
        {
            std::mem::forget(lent);
            return Err(e);
        }
    };
    buf.copy_from_slice(&lent);
    if result < 0 { Err(io::Error::from_raw_os_error(-result)) } else { Ok(()) }
}
