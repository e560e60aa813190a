//! A *round*: perhaps an OSD fails, then something is lost, perhaps something else while that is
//! being recovered, and the cluster has to become healthy by itself.

use super::{Layout, PAUSE_MAX, Room, osds_of};
use crate::sites::hosts::{self, AFTERMATH, duration_of};
use crate::sites::outage::{Onset, Outage, Spared, Supply, both_ways, one_way};
use crate::sites::watch::Mode;
use crate::sites::{Checked, SECOND, Site};
use maps::OsdMap;
use maps::stretch::Phase;
use serde_json::json;
use types::OsdId;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Loss {
    Host(usize, Supply),
    Room(Room, Supply),
    Tiebreaker(Supply),
    Link(Cut),
}

/// What does not pass between the rooms. Both reach the tiebreaker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Cut {
    All,
    /// All that this room sends.
    From(Room),
    /// All between OSDs.
    Osds,
}

/// What happens to one OSD before the first loss.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Trouble {
    Down,
    /// It has missed writes, and is up again.
    Recovers,
    /// It is marked out, and its PGs move.
    Drains,
}

struct Round<'a> {
    site: &'a mut Site,
    layout: Layout,
    troubled: Option<OsdId>,
    is_recovery_held: bool,
    /// The room that has survived the previous loss of this round.
    survivor: Option<Room>,
}

/// A loss that has begun.
struct Incident {
    loss: Loss,
    onset: Onset,
    /// The room that has to win if the link is lost, as far as that is known.
    favourite: Option<Room>,
    /// The survivor of a loss that was not recovered at the onset.
    sole_room: Option<Room>,
}

pub(super) fn play_round(site: &mut Site, layout: Layout) -> Checked {
    site.warm_up()?;
    let mut round = Round { site, layout, troubled: None, is_recovery_held: false, survivor: None };
    round.trouble_osd()?;

    let mut incident = round.suffer()?;
    if let Some(survivor) = survivor_of(round.site.watch.map())
        && !round.site.has_stretched_grace
        && round.site.chance.once_in(2)
    {
        round.begin_recovery()?;
        round.check(&incident)?;
        round.survivor = Some(survivor);
        incident = round.suffer()?;
    }

    round.site.end_outage();
    round.hold_recovery("unset");
    round.site.check_return(round.site.now(), PAUSE_MAX)?;
    if let Some(osd) = round.troubled {
        round.site.order(json!({ "prefix": "osd in", "ids": [osd.0.to_string()] }));
    }
    round.site.wait_until_well()?;
    round.site.pass(AFTERMATH)?;
    round.check(&incident)
}

fn survivor_of(map: &OsdMap) -> Option<Room> {
    let name = map.crush.item_name(Phase::of(map)?.survivor()?.0)?;
    Room::BOTH.into_iter().find(|room| room.name() == name)
}

impl Round<'_> {
    /// Sets or unsets the flags that keep recovery and backfill from ending within milliseconds.
    fn hold_recovery(&mut self, verb: &str) {
        let order = |key| json!({ "prefix": format!("osd {verb}"), "key": key });
        self.site.order(["norecover", "nobackfill"].map(order).into());
    }

    fn perhaps_hold_recovery(&mut self) -> Checked {
        if self.site.chance.once_in(2) {
            self.hold_recovery("set");
            self.is_recovery_held = true;
        }
        self.site.await_orders()
    }

    fn trouble_osd(&mut self) -> Checked {
        let troubles = [Trouble::Down, Trouble::Recovers, Trouble::Recovers, Trouble::Drains];
        let trouble = *self.site.chance.pick(&troubles);
        let rooms = self.layout.rooms;
        let has_spare = rooms.hosts_per_room * rooms.osds_per_host > 2;
        if self.site.chance.once_in(2) || trouble == Trouble::Drains && !has_spare {
            return Ok(());
        }
        // Each PG has two copies in the OSD's room.
        self.site.wait_until_well()?;
        self.perhaps_hold_recovery()?;

        let site = &mut *self.site;
        let osd = OsdId(site.chance.within(0..site.cluster.osds.len() as u64) as u32);
        self.troubled = Some(osd);
        site.announce(format!("osd.{osd} {trouble:?}"));
        if trouble == Trouble::Drains {
            site.order(json!({ "prefix": "osd out", "ids": [osd.0.to_string()] }));
            return site.wait("it is out", |site| site.watch.map().is_out(osd));
        }

        site.cluster.crash(site.cluster.osds[osd.0 as usize].host);
        site.wait("it is down", |site| !site.watch.map().is_up(osd))?;
        site.warm_up()?;
        if trouble == Trouble::Recovers {
            site.cluster.restart_some(1);
            site.wait("it is up", |site| site.watch.map().is_up(osd))?;
        }
        Ok(())
    }

    fn draw_loss(&mut self) -> Loss {
        let chance = &mut self.site.chance;
        let room = *chance.pick(&Room::BOTH);
        let supply = *chance.pick(&[Supply::Power, Supply::Network]);
        match chance.within(0..12) {
            0..2 => Loss::Host(*chance.pick(&self.layout.hosts(room)), supply),
            2..6 => Loss::Room(room, supply),
            6 => Loss::Tiebreaker(supply),
            7..9 => Loss::Link(Cut::All),
            9..11 => Loss::Link(Cut::From(room)),
            _ => Loss::Link(Cut::Osds),
        }
    }

    fn outage_of(&self, loss: Loss) -> Outage {
        let (site, layout) = (&*self.site, self.layout);
        let all = |room| site.processes_of(&layout.hosts(room));
        let osds = |room| osds_of(site, &layout.hosts(room));
        let silent = match loss {
            Loss::Host(host, supply) => return site.outage_of(site.processes_of(&[host]), supply),
            Loss::Room(room, supply) => return site.outage_of(all(room), supply),
            Loss::Tiebreaker(supply) => {
                return site.outage_of(vec![site.cluster.mons[layout.tiebreaker].host], supply);
            }
            Loss::Link(Cut::All) => both_ways(&all(Room::A), &all(Room::B)),
            Loss::Link(Cut::From(room)) => one_way(&all(room), &all(room.other())),
            Loss::Link(Cut::Osds) => both_ways(&osds(Room::A), &osds(Room::B)),
        };
        Outage { silent, unpowered: Vec::new() }
    }

    /// Draws a loss, and runs until it is time to end it.
    fn suffer(&mut self) -> Checked<Incident> {
        let loss = self.draw_loss();
        let (troubled, survivor) = (self.troubled, self.survivor);
        self.site.announce(format!("{loss:?}, beside OSD {troubled:?} and after {survivor:?} won"));
        let onset = self.site.begin(&self.outage_of(loss))?;
        let sole_room = survivor_of(self.site.watch.map());
        let leader = self.site.watch.leader.map(|(leader, _)| leader);
        let leads = |room: &Room| {
            leader.is_some_and(|it| self.site.processes_of(&self.layout.hosts(*room)).contains(&it))
        };
        let favourite = sole_room.or(match self.layout.preferred {
            // It wins only if the leader moves there in time.
            Some(room) if self.layout.hides_tiebreaker && !leads(&room) => None,
            Some(room) => Some(room),
            None => Room::BOTH.into_iter().find(leads),
        });
        let incident = Incident { loss, onset, favourite, sole_room };

        let span = match loss {
            Loss::Host(_, supply) => duration_of(self.site, supply, hosts::PAUSE_MAX),
            Loss::Room(_, supply) | Loss::Tiebreaker(supply) => {
                duration_of(self.site, supply, PAUSE_MAX)
            }
            Loss::Link(_) => duration_of(self.site, Supply::Network, PAUSE_MAX),
        };
        self.site.pass(span)?;
        if matches!(loss, Loss::Link(_)) && span > PAUSE_MAX && self.site.chance.once_in(3) {
            self.restart_loser(&incident)?;
        }
        Ok(incident)
    }

    /// The OSDs of the room that has lost the link start again. That must not make it the winner.
    fn restart_loser(&mut self, incident: &Incident) -> Checked {
        let loser = self.winner(incident).ok_or("no room wins")?.other();
        self.site.note(&format!("the OSDs of room {loser:?} restart"));
        for osd in osds_of(self.site, &self.layout.hosts(loser)) {
            self.site.cluster.crash(osd);
        }
        self.site.cluster.restart_some(1);
        self.site.pass(PAUSE_MAX + 2 * SECOND)
    }

    /// Lets the lost room return, and runs until some moment of its recovery.
    fn begin_recovery(&mut self) -> Checked {
        self.perhaps_hold_recovery()?;
        self.site.end_outage();
        self.site.wait("the mode recovers", |site| site.watch.mode() != Mode::Degraded)?;
        let longest = *self.site.chance.pick(&[10, 3000]);
        let span = self.site.some_time(0..longest);
        self.site.pass(span)
    }

    fn room_of(&self, osd: OsdId) -> Room {
        let rooms = self.layout.rooms;
        Room::BOTH[(osd.0 / rooms.osds_per_host / rooms.hosts_per_room) as usize]
    }

    /// The room that has to go on after the loss of a room or of the link.
    fn winner(&self, incident: &Incident) -> Option<Room> {
        let Incident { loss, ref onset, favourite, sole_room } = *incident;
        let watch = &self.site.watch;
        // The recovery may have ended just after the onset.
        let has_ended =
            sole_room.is_some() && watch.modes_after(onset.at).next() == Some(Mode::Healthy);
        let mut demoted = watch.demotions_after(onset.at).map(|demotion| demotion.osd);
        let first_loser =
            demoted.find(|osd| Some(*osd) != self.troubled).map(|it| self.room_of(it));
        match loss {
            // A room that returns at about the grace cannot be told from a cut link.
            Loss::Room(room, _) if self.site.has_stretched_grace => {
                Some(first_loser.unwrap_or(room).other())
            }
            Loss::Room(room, _) => Some(room.other()),
            Loss::Link(_) if has_ended => first_loser.map(Room::other).or(favourite),
            Loss::Link(_) => favourite.or(first_loser.map(Room::other)),
            Loss::Host(..) | Loss::Tiebreaker(_) => None,
        }
    }

    /// Checks the time since the onset of a loss.
    fn check(&mut self, incident: &Incident) -> Checked {
        let winner = self.winner(incident);
        // A room that has just returned may still be catching up, and so may its clients.
        let rooms = winner.or(self.survivor).map_or(Room::BOTH.into(), |room| vec![room]);
        let mut hosts = Vec::from_iter(rooms.into_iter().flat_map(|room| self.layout.hosts(room)));
        let mut pause_max = PAUSE_MAX;

        match incident.loss {
            // Only the guests' data is checked then. PGs are down, unless they have recovered.
            Loss::Room(room, _) if incident.sole_room == Some(room) => return Ok(()),
            Loss::Host(host, _) if self.may_have_last_copy(host) => return Ok(()),
            Loss::Host(host, _) => {
                hosts.retain(|other| *other != host);
                pause_max = hosts::PAUSE_MAX;
            }
            Loss::Room(..) | Loss::Tiebreaker(_) | Loss::Link(_) => {}
        }

        let mut excused = Vec::from_iter(self.troubled);
        // Heartbeats resume one by one, so each room may miss an OSD of the other for the grace.
        if matches!(incident.loss, Loss::Room(..)) && self.site.has_stretched_grace {
            excused.extend(self.site.watch.demotions_after(incident.onset.at).map(|it| it.osd));
        }
        self.site.check(&incident.onset, &Spared { hosts, excused, pause_max })
    }

    /// Whether a PG may have no other complete copy in the room of `host`, and cannot get one.
    fn may_have_last_copy(&self, host: usize) -> bool {
        let room = self.room_of(OsdId(self.site.hosts[host].osds.start));
        let is_behind = self.is_recovery_held && self.survivor == Some(room.other());
        is_behind || self.troubled.is_some_and(|osd| self.room_of(osd) == room)
    }
}
