//! `crush_location_hook`: a program that says where an OSD belongs in the CRUSH map, as Ceph's daemons
//! run it when they start.

use anyhow::{Context, ensure};
use client::conf::Entity;
use std::collections::BTreeMap;
use std::io::Read;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

const HOOK: &str = "crush_location_hook";
const LOCATION: &str = "crush_location";
const UPDATE: &str = "osd_crush_update_on_start";
/// Ceph's `crush_location_hook_timeout`.
const PATIENCE: Duration = Duration::from_secs(10);
/// Bytes of an answer that are read.
const ANSWER_MAX: u64 = 4096;

/// Puts the hook's answer among the options, where `crush_location` is not given and the OSD takes its place.
///
/// # Errors
/// If the program cannot be run, fails, or takes too long: an OSD in a wrong place moves data.
pub fn run(
    cluster: &str,
    entity: &Entity,
    options: &mut BTreeMap<String, String>,
) -> anyhow::Result<()> {
    let given = |name| options.get(name).is_some_and(|text| !text.trim().is_empty());
    let stays =
        options.get(UPDATE).and_then(|text| types::options::boolean(text.trim())) == Some(false);
    if !given(HOOK) || given(LOCATION) || stays {
        return Ok(());
    }
    let program = options[HOOK].trim().to_owned();
    let answer = ask(&program, cluster, entity).with_context(|| format!("{HOOK} = {program}"))?;
    options.insert(LOCATION.into(), answer);
    Ok(())
}

fn ask(program: &str, cluster: &str, entity: &Entity) -> anyhow::Result<String> {
    let name = &entity.name;
    let mut child = Command::new(program)
        .args(["--cluster", cluster, "--id", &name.id, "--type", name.kind.name()])
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()?;
    let end = Instant::now() + PATIENCE;
    let status = loop {
        match child.try_wait()? {
            Some(status) => break status,
            None if Instant::now() < end => std::thread::sleep(Duration::from_millis(10)),
            None => {
                child.kill()?;
                child.wait()?;
                anyhow::bail!("no output within {} s", PATIENCE.as_secs());
            }
        }
    };
    ensure!(status.success(), "{status}");
    let mut answer = String::new();
    let output = child.stdout.take().expect("it is piped");
    output.take(ANSWER_MAX).read_to_string(&mut answer)?;
    let answer = answer.trim().to_owned();
    ensure!(!answer.is_empty(), "it printed nothing");
    Ok(answer)
}

#[cfg(test)]
mod tests {
    use super::*;
    use messenger::auth::AuthName;
    use types::EntityKind;

    fn options(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect()
    }

    #[test]
    fn the_answer_is_the_location_unless_one_is_given() {
        let osd = client::files::entity(AuthName::new(EntityKind::Osd, "3"));
        let mut asked = options(&[(HOOK, "/bin/echo")]);
        run("x", &osd, &mut asked).unwrap();
        assert_eq!(asked[LOCATION], "--cluster x --id 3 --type osd");
        let mut given = options(&[(HOOK, "/bin/false"), (LOCATION, "host=a")]);
        run("x", &osd, &mut given).unwrap();
        assert_eq!(given[LOCATION], "host=a");
        let why = |program| run("x", &osd, &mut options(&[(HOOK, program)])).unwrap_err();
        assert!(format!("{:#}", why("/bin/false")).contains("exit status: 1"));
        assert!(format!("{:#}", why("/no/such")).contains("crush_location_hook = /no/such: "));
        assert!(format!("{:#}", why("/bin/true")).contains("printed nothing"));
    }
}
