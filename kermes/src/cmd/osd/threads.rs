//! The threads of an OSD: one for each core, and one that answers questions.

use super::listeners::{Listeners, offer_legacy};
use super::{Reactor, RunArgs};
use crate::admin::{self, Served};
use crate::asker::{self, What};
use crate::{daemon, notify};
use anyhow::Context;
use osd::observe::{Gather, Request};
use osd::{OsdConfig, OsdHop, OsdNode};
use runtime::cpu_latency::CpuLatency;
use runtime::device::Device;
use runtime::outside::Outside;
use runtime::rdma::RdmaConfig;
use runtime::uring::{Carried, Polling, Resources, Ring};
use std::collections::BTreeMap;
use types::node::{CoreId, LogLevel, Node};

/// Asks the cores what clients of the admin socket want to know, one question at a time. `rdma`: what
/// the OSD is named in metrics of RDMA, if it uses it.
fn answer_questions(
    mut cores: Outside<OsdHop>,
    count: u16,
    served: Served,
    rdma: Option<String>,
) -> anyhow::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let (asker, mut questions) = asker::asker();
        admin::spawn(served, &asker)?;
        notify::when_ready(&asker, "status", |answer| answer.contains("\"state\": \"active\""));
        let mut id = 0;
        while let Some(question) = questions.recv().await {
            let request = match &question.what {
                What::Metrics => Ok(Request::metrics()),
                What::Status => Request::parse("status"),
                What::Command(text) => Request::parse(text),
            };
            let text = match request {
                Err(reply) => reply.into_text(),
                Ok(request) => {
                    id += 1;
                    let asked = ask_cores(&mut cores, count, id, request);
                    match tokio::time::timeout(asker::DAEMON_PATIENCE, asked).await {
                        Ok(reply) => match (&question.what, &rdma) {
                            (What::Metrics, Some(daemon)) => {
                                reply.into_text() + &crate::cmd::rdma::metrics(daemon)
                            }
                            _ => reply.into_text(),
                        },
                        Err(_) => "ERROR: (110) a core does not respond\n".into(),
                    }
                }
            };
            // The client may have left.
            let _ = question.answer.send(text);
        }
        Ok(())
    })
}

async fn ask_cores(
    cores: &mut Outside<OsdHop>,
    count: u16,
    id: u64,
    request: Request,
) -> osd::observe::Reply {
    let question = request.question();
    let mut gather = Gather::new(request, count);
    for core in (0..count).map(CoreId) {
        cores.send(core, OsdHop::Ask { id, question: question.clone() });
    }
    loop {
        // Answers to a question that was given up carry another number.
        if let (_, OsdHop::Observed { id: of, part }) = cores.next().await
            && of == id
            && let Some(reply) = gather.add(*part)
        {
            return reply;
        }
    }
}

/// A ring for each core, or none where the cores run without: all of them or none, as they accept at one
/// socket.
fn open_rings(args: &RunArgs, cores: u16) -> anyhow::Result<Vec<Ring>> {
    if !matches!(args.reactor, Reactor::Auto | Reactor::Uring) {
        return Ok(Vec::new());
    }
    let rings: Result<Vec<_>, _> = (0..cores).map(|_| Ring::open()).collect();
    match rings {
        Ok(rings) => Ok(rings),
        Err(why) if args.reactor == Reactor::Auto => {
            let mut log = daemon::logger("osd".into(), args.log.into());
            let text = format!("runs without io_uring, slower and without RDMA: {why}");
            log(runtime::clock::Clock::new().now(), LogLevel::Warn, &text);
            Ok(Vec::new())
        }
        Err(why) => Err(why.into()),
    }
}

/// One thread for each core. Core 0 ends when the OSD has stopped in order, and with it the process.
pub fn run_cores(
    args: &RunArgs,
    mut configs: Vec<OsdConfig>,
    networks: Vec<Listeners>,
    (device, metadata, defaults): (&Device, &BTreeMap<String, String>, &BTreeMap<String, String>),
    rdma: Option<RdmaConfig>,
    (cpu_latency, polling): (Option<CpuLatency>, Polling),
    served: Served,
) -> anyhow::Result<i32> {
    configs.iter_mut().try_for_each(offer_legacy)?;
    let cores = configs.len() as u16;
    let mut rings = open_rings(args, cores)?.into_iter();
    // One end more than there are cores: from there questions are asked.
    let (mut ports, stopper) = runtime::hop::mesh(configs.len() + 1)?;
    let outside = Outside::new(ports.pop().expect("one for each core and one more"));
    let named = configs.first().filter(|_| rdma.is_some());
    let named = named.map(|config| format!("osd.{}", config.superblock.osd));
    std::thread::Builder::new().name("admin".into()).spawn(move || {
        if let Err(e) = answer_questions(outside, cores, served, named) {
            runtime::reportln!("no admin socket and no metrics: {e:#}");
        }
    })?;
    let (ended_tx, mut ended) = tokio::sync::mpsc::unbounded_channel();
    for (config, port) in configs.into_iter().zip(ports) {
        let core = port.core();
        let name = format!("osd.{}/{}", config.superblock.osd, core.0);
        let cpu = args.cpu_first.map(|first| first.saturating_add(core.0.into()));
        let device = device.try_clone()?;
        let mut listeners = Vec::new();
        for network in &networks {
            listeners.extend(network.of(core)?);
        }
        let (log, reactor, ended) = (args.log.into(), args.reactor, ended_tx.clone());
        let ring = rings.next().map(|ring| ring.with_polling(polling));
        let (rdma, cpu_latency, metadata) = (rdma.clone(), cpu_latency.clone(), metadata.clone());
        let defaults = defaults.clone();
        let body = move || {
            let resources = Resources {
                listeners,
                device: Some(device),
                port,
                cpu,
                rdma,
                cpu_latency,
                log: daemon::logger(name.clone(), log),
            };
            let mut node = OsdNode::new(config);
            node.describe_host(metadata);
            node.use_defaults(&defaults);
            if ring.is_none() && resources.rdma.is_some() {
                node.use_transports(std::rc::Rc::new(Carried::default()));
            }
            let result = match (ring, reactor) {
                #[cfg(feature = "glommio")]
                (None, Reactor::Glommio) => cores::run_osd_on_glommio(node, resources),
                (ring, _) => cores::run_osd(node, ring, resources),
            };
            if let Err(e) = &result {
                runtime::reportln!("{name} cannot continue: {e}");
            }
            let _ = ended.send((core, result.unwrap_or(1)));
        };
        std::thread::Builder::new().name(format!("core-{}", core.0)).spawn(body)?;
    }
    drop(ended_tx);
    let first = daemon::wait_for_signal(&mut ended)?;
    // A signal, or one core that has ended: the others stop too.
    stopper.stop();
    let mut worst = 0;
    let mut next = first;
    loop {
        if let Some((core, code)) = next {
            worst = worst.max(code);
            if core == CoreId(0) {
                return Ok(worst);
            }
        }
        next = Some(ended.blocking_recv().context("every core has ended without an exit code")?);
    }
}
