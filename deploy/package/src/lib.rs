//! `cargo xtask package`: a Debian package or an RPM of the optimised binary, made of what lies in `deploy/`.

mod pgo;
mod rpm;

pub use rpm::make_rpm;

use anyhow::{Context, ensure};
use clap::Parser;
use harness::program::{PRODUCTS, build_dist, choose, choose_dist, kermes, target};
use std::fmt::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Build a Debian package with the profile `dist`, and print its path.
///
/// It needs Debian's dpkg-dev and binutils. docs/install.md is the manual of the package.
#[derive(Debug, Parser)]
#[command(name = "cargo xtask package", bin_name = "cargo xtask package")]
pub struct PackageArgs {
    /// Version of the package: that of the workspace unless given.
    #[arg(long, value_name = "VERSION")]
    version: Option<String>,
    /// Build an RPM of the same files instead, for Enterprise Linux 9 and newer. It needs rpmbuild.
    #[arg(long)]
    rpm: bool,
    /// Take the program and the library that are in target/dist already.
    #[arg(long)]
    no_build: bool,
    /// Build once, without profile-guided optimisation, which builds twice and runs a cluster in between.
    #[arg(long, conflicts_with = "no_build")]
    no_pgo: bool,
}

/// Files by their paths from `deploy/`, where they belong, and their modes.
const FILES: &[(&str, &str, u32)] = &[
    ("systemd/kermes.target", "usr/lib/systemd/system/kermes.target", 0o644),
    ("systemd/kermes-mon.target", "usr/lib/systemd/system/kermes-mon.target", 0o644),
    ("systemd/kermes-mon@.service", "usr/lib/systemd/system/kermes-mon@.service", 0o644),
    ("systemd/kermes-osd.target", "usr/lib/systemd/system/kermes-osd.target", 0o644),
    ("systemd/kermes-osd@.service", "usr/lib/systemd/system/kermes-osd@.service", 0o644),
    ("systemd/kermes-nvmeof.service", "usr/lib/systemd/system/kermes-nvmeof.service", 0o644),
    ("systemd/kermes-volumes.service", "usr/lib/systemd/system/kermes-volumes.service", 0o644),
    ("systemd/after-kermes.conf", "usr/lib/systemd/system/ceph-mds@.service.d/kermes.conf", 0o644),
    (
        "systemd/after-kermes.conf",
        "usr/lib/systemd/system/ceph-radosgw@.service.d/kermes.conf",
        0o644,
    ),
    ("../gateways/volumes/__main__.py", "usr/lib/kermes/volumes/__main__.py", 0o644),
    ("../gateways/volumes/access.py", "usr/lib/kermes/volumes/access.py", 0o644),
    ("../gateways/volumes/background.py", "usr/lib/kermes/volumes/background.py", 0o644),
    ("../gateways/volumes/commands.py", "usr/lib/kermes/volumes/commands.py", 0o644),
    ("../gateways/volumes/layout.py", "usr/lib/kermes/volumes/layout.py", 0o644),
    ("debian/60-kermes.rules", "usr/lib/udev/rules.d/60-kermes.rules", 0o644),
    ("debian/kermes.default", "etc/default/kermes", 0o644),
    ("ceph.conf", "usr/share/doc/kermes/examples/ceph.conf", 0o644),
    ("container/seccomp.json", "usr/share/doc/kermes/examples/seccomp.json", 0o644),
    ("debian/copyright", "usr/share/doc/kermes/copyright", 0o644),
];
const LIBRARY: &str = "libkermes_rbd.so";
const SETTINGS: &str = "/etc/default/kermes";

pub fn package(args: &PackageArgs) -> anyhow::Result<()> {
    match (args.no_build, args.no_pgo) {
        (true, _) => choose_dist()?,
        (false, true) => build_dist()?,
        (false, false) => build_with_profile()?,
    }
    let version = args.version.as_deref().unwrap_or(env!("CARGO_PKG_VERSION"));
    let package = if args.rpm { make_rpm(version) } else { make(version) };
    println!("{}", package?.display());
    Ok(())
}

/// Builds with profile-guided optimisation if the tools for it are installed, and chooses that program.
fn build_with_profile() -> anyhow::Result<()> {
    match pgo::Pgo::find(&target().join("pgo")) {
        Ok(pgo) => {
            choose(&pgo.build(Path::new("."), ("dist", PRODUCTS), pgo::train)?.join("kermes"))
        }
        Err(why) => {
            eprintln!("building without profile-guided optimisation: {why:#}");
            build_dist()
        }
    }
}

/// Lays out the files of both packages below `directory`, and returns their root.
fn stage(directory: &Path) -> anyhow::Result<PathBuf> {
    let root = directory.join("root");
    let _ = std::fs::remove_dir_all(&root);
    let program = root.join("usr/bin/kermes");
    put(&program, &std::fs::read(kermes()).context("the optimised binary")?, 0o755)?;
    // `kermes run` looks for the library there.
    let (built, library) =
        (kermes().with_file_name(LIBRARY), root.join("usr/lib/kermes").join(LIBRARY));
    put(&library, &std::fs::read(&built).with_context(|| built.display().to_string())?, 0o644)?;
    run(Command::new("strip").arg("--strip-unneeded").args([&program, &library]))?;
    for (from, to, mode) in FILES {
        let path = Path::new("deploy").join(from);
        let bytes = std::fs::read(&path).with_context(|| path.display().to_string())?;
        put(&root.join(to), &bytes, *mode)?;
    }
    // Shared with Ceph's packages: a directory may belong to several.
    std::fs::create_dir_all(root.join("etc/ceph"))?;
    run(Command::new(&program).arg("help-files").arg(root.join("usr/share")))?;
    run(Command::new("sh").args(["-c", "gzip -9n usr/share/man/man1/*"]).current_dir(&root))?;
    Ok(root)
}

/// Makes a Debian package of the binary that is built, and says where it is.
pub fn make(version: &str) -> anyhow::Result<PathBuf> {
    let directory = target().join("package");
    let root = stage(&directory)?;
    let program = root.join("usr/bin/kermes");
    for script in ["postinst", "prerm", "postrm"] {
        let bytes = std::fs::read(Path::new("deploy/debian").join(script)).context(script)?;
        put(&root.join("DEBIAN").join(script), &bytes, 0o755)?;
    }
    let architecture = output(Command::new("dpkg").arg("--print-architecture"))?;
    let control =
        control(version, &architecture, &libraries(&directory, &program)?, size_kib(&root)?)?;
    put(&root.join("DEBIAN/control"), control.as_bytes(), 0o644)?;
    put(&root.join("DEBIAN/conffiles"), format!("{SETTINGS}\n").as_bytes(), 0o644)?;
    let package = directory.join(format!("kermes_{version}_{architecture}.deb"));
    // Debian 12 reads zstd only in part; xz is what its own packages have.
    run(Command::new("dpkg-deb")
        .args(["--root-owner-group", "-Zxz", "-z1", "--build"])
        .args([&root, &package]))?;
    std::fs::remove_dir_all(&root)?;
    Ok(package)
}

fn control(
    version: &str,
    architecture: &str,
    libraries: &str,
    size_kib: u64,
) -> anyhow::Result<String> {
    let mut text = String::new();
    for (name, value) in [
        ("Package", "kermes"),
        ("Version", version),
        ("Architecture", architecture),
        ("Maintainer", "The developers of Kermes <kermes@localhost>"),
        ("Installed-Size", &size_kib.to_string()),
        ("Depends", &format!("{libraries}, adduser, libblkid1")),
        ("Recommends", "ceph-common, cryptsetup-bin"),
        ("Suggests", "ceph-mds, python3-cephfs, ibverbs-providers, librdmacm1"),
        ("Section", "admin"),
        ("Priority", "optional"),
        ("Description", "RADOS cluster that unmodified Ceph clients use"),
    ] {
        writeln!(text, "{name}: {value}")?;
    }
    text += " Monitors and OSDs with io_uring on raw block devices, and commands for them.\n \
             rados, rbd, ceph and everything else on librados and librbd work with it.\n";
    Ok(text)
}

/// The packages whose libraries the program is linked with, in the versions that it needs.
fn libraries(directory: &Path, program: &Path) -> anyhow::Result<String> {
    // The tool reads what source packages have.
    put(
        &directory.join("debian/control"),
        b"Source: kermes\n\nPackage: kermes\nArchitecture: any\n",
        0o644,
    )?;
    let program = format!("-e{}", program.display());
    let text =
        output(Command::new("dpkg-shlibdeps").args(["-O", &program]).current_dir(directory))?;
    std::fs::remove_dir_all(directory.join("debian"))?;
    let depends = text.strip_prefix("shlibs:Depends=").context("what dpkg-shlibdeps says")?;
    Ok(depends.to_owned())
}

fn size_kib(root: &Path) -> anyhow::Result<u64> {
    let text = output(Command::new("du").args(["-sk", "--apparent-size"]).arg(root))?;
    Ok(text.split_whitespace().next().unwrap_or_default().parse()?)
}

fn put(path: &Path, bytes: &[u8], mode: u32) -> anyhow::Result<()> {
    std::fs::create_dir_all(path.parent().context("a directory")?)?;
    std::fs::write(path, bytes).with_context(|| path.display().to_string())?;
    Ok(std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode))?)
}

fn run(command: &mut Command) -> anyhow::Result<()> {
    output(command).map(drop)
}

/// What a command prints, which must succeed.
fn output(command: &mut Command) -> anyhow::Result<String> {
    let output = command.output().with_context(|| format!("{command:?}"))?;
    ensure!(output.status.success(), "{command:?}: {}", harness::cluster::describe(&output));
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}
