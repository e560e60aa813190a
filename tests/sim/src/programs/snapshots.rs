//! Self-managed snapshots and `list-snaps`, on which incremental backups rely.
//!
//! A client edits one object between snapshots, and removes many snapshots at once. At any stage of trimming, each
//! remaining snapshot has its data and is listed with its size. The overlaps between two of them include no byte that
//! differs, and every byte that no write has touched. A trim that is interrupted may lose an overlap, which is then empty.

use super::Checked;
use super::client::Client;
use super::host::Host;
use futures_util::future::try_join_all;
use messenger::messages::{Op, OpCode};
use objecter::{OpSpec, Request};
use rbd::found;
use std::collections::BTreeMap;
use std::time::Duration;
use types::{Decode, Reader, SnapContext, SnapId, enc};

const OBJECT: &str = "cloned";
/// Edits cover whole cells, which are not aligned with blocks or stripes.
const CELL_BYTES: usize = 1500;
const CELLS: usize = 16;
/// More snapshots than one trim removes.
const SNAPSHOTS_MANY: u64 = 24;
const REST: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Cell {
    byte: u8,
    /// The number of the last edit that has touched it.
    edit: u64,
}

/// `None` stands for no object.
type Content = Option<Vec<Cell>>;

#[derive(Default)]
struct Model {
    head: Content,
    snapshots: BTreeMap<u64, Content>,
    removed: Vec<u64>,
    seq: u64,
    edits: u64,
}

/// The reply to `list-snaps`: the clones in ascending order, and then the head.
#[derive(Debug, Default)]
struct Listing {
    clones: Vec<CloneInfo>,
    seq: u64,
}

#[derive(Debug)]
struct CloneInfo {
    id: u64,
    snaps: Vec<u64>,
    /// The offsets and lengths of what it has in common with the next one.
    overlap: Vec<(u64, u64)>,
    size: u64,
}

pub async fn run(host: &Host) -> Checked {
    let client = &Client::connect(host, "snapshots").await?;
    host.waits_for("its snapshots");
    let mut model = Model::default();
    while host.has_time() {
        let count = if host.once_in(6) { SNAPSHOTS_MANY } else { host.within(1..4) };
        let mut ids = try_join_all((0..count).map(|_| client.create_snapshot())).await?;
        ids.sort_unstable();
        // All edits of a round are in flight together.
        let mut edits = Vec::new();
        for id in ids {
            ensure!(id > model.seq, "snapshot {id} is created after {}", model.seq);
            model.seq = id;
            model.snapshots.insert(id, model.head.clone());
            let count = if host.once_in(8) { 0 } else { host.within(1..4) };
            edits.extend((0..count).map(|_| client.submit(model.edit(client))));
        }
        try_join_all(edits).await?;
        check(client, &model).await?;
        if host.once_in(2) {
            let removed = model.snapshots.extract_if(.., |_, _| !host.once_in(5));
            let removed = removed.inspect(|(id, _)| model.removed.push(*id));
            try_join_all(removed.map(|(id, _)| remove(client, id))).await?;
        }
        client.rest(REST).await;
        check(client, &model).await?;
        client.rest(REST).await;
    }
    Ok(())
}

async fn remove(client: &Client<'_>, id: u64) -> Checked {
    client.request(Request::RemoveSnapId { pool: client.pool.id, snap: SnapId(id) }).await?;
    client.host.history.borrow_mut().removed_snapshots.insert(id);
    Ok(())
}

/// Checks the listing, and the data of one snapshot or the head.
async fn check(client: &Client<'_>, model: &Model) -> Checked {
    let ask = async |snap, op| {
        let reply = client.submit(OpSpec { snap, ..client.pool.spec(OBJECT, vec![op]) }).await;
        found(reply.map(|reply| reply.output(0).to_bytes()))
    };
    let listing = match ask(SnapId::DIR, Op::new(OpCode::LIST_SNAPS)).await? {
        Some(output) => Listing::from_slice(&output)?,
        None => Listing::default(),
    };
    listing.check(model)?;
    let all = Vec::from_iter(model.contents());
    let (snap, content) = all[client.host.index(all.len())];
    let data = ask(SnapId(snap), Op::read(0, 0)).await?;
    let expected = content.as_deref().map(bytes_of);
    ensure!(data.as_deref() == expected.as_deref(), "snapshot {snap} does not hold {content:?}");
    Ok(())
}

fn bytes_of(cells: &[Cell]) -> Vec<u8> {
    Vec::from_iter(cells.iter().map(|cell| [cell.byte; CELL_BYTES])).concat()
}

fn offset_of(cell: usize) -> u64 {
    (cell * CELL_BYTES) as u64
}

impl Model {
    /// The snapshots in ascending order, and then the head.
    fn contents(&self) -> impl Iterator<Item = (u64, &Content)> {
        let snapshots = self.snapshots.iter().map(|(id, content)| (*id, content));
        snapshots.chain([(SnapId::HEAD.0, &self.head)])
    }

    /// Makes a random change of the head, and returns its request.
    fn edit(&mut self, client: &Client<'_>) -> OpSpec {
        self.edits += 1;
        let (host, edit) = (client.host, self.edits);
        let snaps = Vec::from_iter(self.snapshots.keys().rev().copied());
        let zero = Cell { byte: 0, edit };
        let first = host.index(CELLS);
        let end = first + 1 + host.index(2);
        let op = match (host.within(0..16), &mut self.head) {
            (0, Some(_)) => {
                self.head = None;
                Op::delete()
            }
            (1, _) => {
                let snap = snaps[host.index(snaps.len())];
                self.head = self.snapshots[&snap].clone();
                self.head.iter_mut().flatten().for_each(|cell| cell.edit = edit);
                let mut op = Op::new(OpCode::ROLLBACK);
                op.args[..8].copy_from_slice(&snap.to_le_bytes());
                op
            }
            (2, Some(cells)) => {
                cells.resize(first, zero);
                Op::truncate(offset_of(first))
            }
            (3..5, Some(cells)) if end < cells.len() => {
                cells[first..end].fill(zero);
                Op::zero(offset_of(first), offset_of(end - first))
            }
            (_, head) => {
                let cells = head.get_or_insert_default();
                cells.resize(end.max(cells.len()), zero);
                cells[first..end].fill(Cell { byte: edit as u8, edit });
                Op::write(offset_of(first), bytes_of(&cells[first..end]).into())
            }
        };
        OpSpec { snapc: SnapContext { seq: self.seq, snaps }, ..client.pool.spec(OBJECT, vec![op]) }
    }
}

impl Listing {
    fn check(&self, model: &Model) -> Checked {
        ensure!(
            self.clones.is_sorted_by(|a, b| a.id < b.id),
            "the clones are out of order in {self:?}"
        );
        let mut older: Option<(usize, &[Cell])> = None;
        for (snap, content) in model.contents() {
            let index = self.clones.iter().position(|clone| {
                clone.snaps.contains(&snap) || clone.id == SnapId::HEAD.0 && snap > self.seq
            });
            let size = content.as_ref().map(|cells| offset_of(cells.len()));
            let listed = index.map(|index| self.clones[index].size);
            ensure!(listed == size, "snapshot {snap} of {size:?} bytes has {listed:?} in {self:?}");
            let Some((index, cells)) = index.zip(content.as_deref()) else { continue };
            let Some((first, old_cells)) = older.replace((index, cells)) else { continue };
            let may_be_lost = self.clones[first..=index].windows(2).any(|pair| {
                let is_between = |id: &u64| pair[0].id < *id && *id <= pair[1].id;
                pair[0].overlap.is_empty() && model.removed.iter().any(is_between)
            });
            for (at, old) in old_cells.iter().enumerate() {
                let is_shared = self.clones[first..index].iter().all(|clone| clone.shares(at));
                let is_equal = cells.get(at).is_some_and(|new| new.byte == old.byte);
                let is_untouched = cells.get(at) == Some(old);
                let is_right = if is_shared { is_equal } else { !is_untouched || may_be_lost };
                ensure!(
                    is_right,
                    "the overlap before snapshot {snap} is wrong at byte {} in {self:?}",
                    offset_of(at)
                );
            }
        }
        Ok(())
    }
}

impl CloneInfo {
    fn shares(&self, cell: usize) -> bool {
        self.overlap.iter().any(|(offset, len)| (*offset..offset + len).contains(&offset_of(cell)))
    }
}

impl Decode for Listing {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let (_, mut r) = r.versioned("obj_list_snap_response_t", 2)?;
        Ok(Self { clones: r.get()?, seq: r.get()? })
    }
}

impl Decode for CloneInfo {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let (_, mut r) = r.versioned("clone_info", 1)?;
        Ok(Self { id: r.get()?, snaps: r.get()?, overlap: r.get()?, size: r.get()? })
    }
}
