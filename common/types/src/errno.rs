//! Linux error numbers, negative as replies carry them.

pub const EPERM: i32 = -1;
pub const ENOENT: i32 = -2;
pub const EIO: i32 = -5;
pub const ENXIO: i32 = -6;
pub const E2BIG: i32 = -7;
pub const ENOEXEC: i32 = -8;
pub const EBADF: i32 = -9;
pub const EAGAIN: i32 = -11;
pub const EACCES: i32 = -13;
pub const EBUSY: i32 = -16;
pub const EEXIST: i32 = -17;
pub const EXDEV: i32 = -18;
pub const ENOTDIR: i32 = -20;
pub const EINVAL: i32 = -22;
pub const ENFILE: i32 = -23;
pub const EMFILE: i32 = -24;
pub const EFBIG: i32 = -27;
pub const ENOSPC: i32 = -28;
pub const EROFS: i32 = -30;
pub const EDOM: i32 = -33;
pub const ERANGE: i32 = -34;
pub const ENAMETOOLONG: i32 = -36;
pub const ENOSYS: i32 = -38;
pub const ENOTEMPTY: i32 = -39;
/// The content is another one.
pub const ENOMSG: i32 = -42;
pub const ENODATA: i32 = -61;
/// What is to be taken back was never given.
pub const ENOLINK: i32 = -67;
pub const EBADMSG: i32 = -74;
pub const EOVERFLOW: i32 = -75;
/// The client does not know the newest snapshot.
pub const EOLDSNAPC: i32 = -85;
pub const EMSGSIZE: i32 = -90;
pub const EOPNOTSUPP: i32 = -95;
pub const ECONNRESET: i32 = -104;
pub const ENOTCONN: i32 = -107;
/// The client is shut out of the cluster.
pub const EBLOCKLISTED: i32 = -108;
pub const ESHUTDOWN: i32 = -108;
pub const ETIMEDOUT: i32 = -110;
pub const ECONNREFUSED: i32 = -111;
pub const EALREADY: i32 = -114;
pub const ESTALE: i32 = -116;
pub const EDQUOT: i32 = -122;
pub const ECANCELED: i32 = -125;
/// A compare that failed at offset `n` answers `MAX_ERRNO - n` (cmpext).
pub const MAX_ERRNO: i32 = -4095;
