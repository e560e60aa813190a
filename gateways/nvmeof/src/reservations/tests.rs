//! The rules of the reservation commands. The simulator runs them on a cluster.

use super::state::{REGISTRANTS_MAX, State};
use super::{Access, Notice, NoticeKind, NoticeLog, Request};
use crate::spec::{Command, Fields, Status, nvm};

const OK: Status = Status::SUCCESS;
const CONFLICT: Status = Status::RESERVATION_CONFLICT;
const INVALID: Status = Status::INVALID_FIELD;
const REGISTER: u8 = nvm::RESERVATION_REGISTER;
const ACQUIRE: u8 = nvm::RESERVATION_ACQUIRE;
const RELEASE: u8 = nvm::RESERVATION_RELEASE;
const IGNORE_KEY: u32 = 8;

/// A host, an opcode, its dword 10, and the two keys.
type Step = (u8, u8, u32, [u64; 2]);

/// Runs a command, and stores and loads the state as a gateway does.
fn run(state: &mut State, (host, opcode, flags, keys): Step) -> Status {
    let command = Command::new(opcode, 1).with_dword(10, flags);
    let (mut new, data) = (state.clone(), keys.map(u64::to_le_bytes).concat());
    if let Err(status) = Request::of(&command, &data).and_then(|it| it.apply(&mut new, [host; 16]))
    {
        return status;
    }
    *state = State::decode(state.version + 1, &new.encode()).unwrap();
    OK
}

/// Hosts 1, 2 and 3 have the keys 11, 22 and 22. Host 1 has acquired a reservation, unless its type is 0.
fn reserved(kind: u32) -> State {
    let mut state = State::default();
    for (host, key) in [(1, 11), (2, 22), (3, 22)] {
        assert_eq!(run(&mut state, (host, REGISTER, 0, [0, key])), OK);
    }
    assert_eq!(run(&mut state, (1, ACQUIRE, kind << 8, [11, 0])) == OK, kind > 0);
    state
}

/// The report as the type and each `host:key`, with a star for a holder. The notices follow as `host!type`.
fn describe(state: &mut State) -> String {
    let page = Request::Report { bytes: 4096 }.apply(state, [9; 16]).unwrap().data;
    assert_eq!(page.len(), 64 * (1 + usize::from(page.u16_at(5))));
    let entry =
        |at: &[u8]| format!(" {}:{}{}", at[16], at.u64_at(8), ["", "*"][usize::from(at[2])]);
    let notice = |notice: Notice| format!(" {}!{}", notice.host[0], notice.kind as u8);
    let parts = page.chunks(64).skip(1).map(entry).chain(state.notices_after(0).map(notice));
    format!("{}{}", page[4], parts.collect::<String>())
}

#[test]
fn each_type_admits_its_hosts() {
    // Reads and writes of the holder, of another registrant, and of a host that is none.
    let all = ["rwrwrw", "rwr-r-", "rw----", "rwrwr-", "rwrw--", "rwrwr-", "rwrw--"];
    for (kind, expected) in (0..).zip(all) {
        let state = reserved(kind);
        let may = |host, access, yes| if state.allows(&[host; 16], access) { yes } else { '-' };
        let found =
            [1, 2, 4].map(|host| [may(host, Access::Read, 'r'), may(host, Access::Write, 'w')]);
        assert_eq!(String::from_iter(found.concat()), expected, "type {kind}");
    }
}

#[test]
fn commands_change_the_state_as_specified() {
    let cases: &[(u32, Step, Result<&str, Status>)] = &[
        (0, (1, REGISTER, 0, [0, 11]), Ok("0 1:11 2:22 3:22")),
        (0, (1, REGISTER, 0, [0, 12]), Err(CONFLICT)),
        (0, (0, REGISTER, 0, [0, 12]), Err(Status::HOST_ID_NOT_INITIALIZED)),
        (0, (4, REGISTER, 1 << 30, [0, 44]), Err(INVALID)),
        (0, (1, REGISTER, 3, [11, 12]), Err(INVALID)),
        (1, (1, REGISTER, 2, [11, 12]), Ok("1 1:12* 2:22 3:22")),
        (0, (1, REGISTER, 2, [10, 12]), Err(CONFLICT)),
        (0, (4, REGISTER, 2, [0, 44]), Err(CONFLICT)),
        (0, (4, REGISTER, 2 | IGNORE_KEY, [0, 44]), Ok("0 1:11 2:22 3:22 4:44")),
        (0, (4, REGISTER, 1 | IGNORE_KEY, [0, 0]), Err(CONFLICT)),
        (1, (1, REGISTER, 1 | IGNORE_KEY, [0, 0]), Ok("0 2:22 3:22")),
        (3, (1, REGISTER, 1, [11, 0]), Ok("0 2:22 3:22 2!2 3!2")),
        (5, (1, REGISTER, 1, [11, 0]), Ok("5 2:22* 3:22*")),
        // Acquire.
        (0, (1, ACQUIRE, 0x100, [12, 0]), Err(CONFLICT)),
        (0, (1, ACQUIRE, 0x700, [11, 0]), Err(INVALID)),
        (0, (1, ACQUIRE, 0x100 | IGNORE_KEY, [11, 0]), Err(INVALID)),
        (1, (1, ACQUIRE, 0x100, [11, 0]), Ok("1 1:11* 2:22 3:22")),
        (1, (1, ACQUIRE, 0x200, [11, 0]), Err(CONFLICT)),
        (3, (2, ACQUIRE, 0x300, [22, 0]), Err(CONFLICT)),
        (6, (2, ACQUIRE, 0x600, [22, 0]), Ok("6 1:11* 2:22* 3:22*")),
        // Preempt, and Preempt and Abort.
        (0, (1, ACQUIRE, 0x101, [11, 22]), Ok("0 1:11 2!1 3!1")),
        (1, (2, ACQUIRE, 0x101, [22, 11]), Ok("1 2:22* 3:22 1!1")),
        (3, (2, ACQUIRE, 0x202, [22, 11]), Ok("2 2:22* 3:22 1!1 3!2")),
        (1, (1, ACQUIRE, 0x401, [11, 11]), Ok("4 1:11* 2:22 3:22 2!2 3!2")),
        (1, (1, ACQUIRE, 0x201, [11, 22]), Ok("1 1:11* 2!1 3!1")),
        (1, (2, ACQUIRE, 0x101, [22, 0]), Err(INVALID)),
        (1, (2, ACQUIRE, 0x101, [22, 33]), Err(CONFLICT)),
        (5, (2, ACQUIRE, 0x101, [22, 0]), Ok("1 2:22* 1!1 3!1")),
        (5, (2, ACQUIRE, 0x101, [22, 11]), Ok("5 2:22* 3:22* 1!1")),
        (5, (2, ACQUIRE, 0x101, [22, 33]), Err(CONFLICT)),
        // Release and Clear.
        (1, (1, RELEASE, 0x100, [11, 0]), Ok("0 1:11 2:22 3:22")),
        (1, (1, RELEASE, 0x200, [11, 0]), Err(INVALID)),
        (1, (2, RELEASE, 0x100, [22, 0]), Ok("1 1:11* 2:22 3:22")),
        (6, (2, RELEASE, 0x600, [22, 0]), Ok("0 1:11 2:22 3:22 1!2 3!2")),
        (1, (4, RELEASE, 1, [0, 0]), Err(CONFLICT)),
        (2, (2, RELEASE, 1, [22, 0]), Ok("0 1!3 3!3")),
    ];
    for (kind, step, expected) in cases {
        let mut state = reserved(*kind);
        let status = run(&mut state, *step);
        let found = describe(&mut state);
        assert_eq!(if status == OK { Ok(&*found) } else { Err(status) }, *expected, "{step:x?}");
        let counts = status == OK && (step.1 == REGISTER || step.2 & 7 != 0);
        assert_eq!(state.generation, 3 + u32::from(counts), "{step:x?}");
    }
}

#[test]
fn the_last_registrant_ends_a_reservation_that_all_hold() {
    let mut state = reserved(6);
    for host in 1..=3 {
        assert!(!state.allows(&[9; 16], Access::Read));
        assert_eq!(run(&mut state, (host, REGISTER, 1 | IGNORE_KEY | 3 << 30, [0, 0])), OK);
    }
    assert!(state.allows(&[9; 16], Access::Write) && state.persists);
}

#[test]
fn registrants_are_bounded_and_cut_states_are_refused() {
    let mut state = State::default();
    for host in 1..=REGISTRANTS_MAX as u8 + 1 {
        let fits = usize::from(host) <= REGISTRANTS_MAX;
        assert_eq!(run(&mut state, (host, REGISTER, 0, [0, 1])) == OK, fits);
    }
    let bytes = reserved(1).encode();
    assert!((1..bytes.len()).all(|len| State::decode(1, &bytes[..len]).is_err()));
}

#[test]
fn a_notice_is_logged_once_unless_it_is_masked() {
    let mut log = NoticeLog::default();
    log.set_mask(7, 1 << 2);
    for (version, kind) in [
        (1, NoticeKind::RegistrationPreempted),
        (2, NoticeKind::ReservationReleased),
        (1, NoticeKind::RegistrationPreempted),
        (3, NoticeKind::ReservationPreempted),
    ] {
        log.add(7, Notice { version, host: [1; 16], kind });
    }
    let pages = [(); 3].map(|()| log.take_page()).map(|at| (at[0], at[8], at[9], at[12]));
    assert_eq!(pages, [(1, 1, 1, 7), (2, 3, 0, 7), (0, 0, 0, 0)]);
}
