//! Clients that hold tickets from before a rolling upgrade.

use super::*;
use crate::auth::crypto::Usage;
use types::enc::Encode;

/// Connects to an OSD with a ticket as the first release sealed it, without a tag.
fn connects_with_untagged_ticket(tagged_from: u64) -> bool {
    let (mut net, [mut credentials, _]) = osds(Some(Mode::Crc), 1);
    let ClientAuth::Ticket { ticket, .. } = &mut credentials else { panic!("cephx was asked for") };
    let osd = &mut net.ends[1].auth;
    osd.tagged_from = tagged_from;
    let secret = osd.service_secret(EntityKind::Osd, ticket.blob.secret_id).unwrap();
    let info = TicketInfo::open(&ticket.blob, &secret).unwrap();
    let untagged = secret.seal(Usage::TicketInfo, &mut ChaCha12Rng::from_seed([1; 32]), |out| {
        1u8.encode(out);
        info.ticket.encode(out);
        info.session_key.encode(out);
    });
    ticket.blob.blob = untagged.into();
    net.connect(0, EntityKind::Osd, Policy::Lossy, credentials);
    net.settle();
    net.ends[1].events.iter().any(|event| matches!(event, Event::Ready { .. }))
}

#[test]
fn an_untagged_ticket_opens_a_session_only_under_a_secret_from_before_the_upgrade() {
    assert!(connects_with_untagged_ticket(u64::MAX));
    assert!(!connects_with_untagged_ticket(0));
}
