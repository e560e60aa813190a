//! `kermes help-files`.

use anyhow::Context;
use clap::{Args, Command};
use clap_complete::Shell;
use std::path::{Path, PathBuf};

/// Write man pages, and completions for bash, zsh and fish.
///
/// The package includes them. After `cargo install`: `kermes help-files ~/.local/share`, and for zsh
/// `fpath+=~/.local/share/zsh/vendor-completions` before `compinit` in .zshrc.
#[derive(Debug, Args)]
pub struct HelpFilesArgs {
    /// Directory in which programs look for them: /usr/local/share for all users.
    #[arg(value_name = "DIR")]
    folder: PathBuf,
}

/// Where each shell looks, below the folder.
const COMPLETIONS: &[(Shell, &str)] = &[
    (Shell::Bash, "bash-completion/completions/kermes"),
    (Shell::Zsh, "zsh/vendor-completions/_kermes"),
    (Shell::Fish, "fish/vendor_completions.d/kermes.fish"),
];

/// `command`: the declarations that `--help` shows.
pub fn run(args: &HelpFilesArgs, command: Command) -> anyhow::Result<i32> {
    let mut command = without_help(command);
    for (shell, path) in COMPLETIONS {
        let mut text = Vec::new();
        clap_complete::generate(*shell, &mut command, "kermes", &mut text);
        write(&args.folder.join(path), &text)?;
    }
    let pages = args.folder.join("man/man1");
    std::fs::create_dir_all(&pages).with_context(|| pages.display().to_string())?;
    clap_mangen::generate_to(command, &pages).with_context(|| pages.display().to_string())?;
    Ok(0)
}

/// Without `kermes help COMMAND`, which would have everything twice.
fn without_help(command: Command) -> Command {
    command.disable_help_subcommand(true).mut_subcommands(without_help)
}

fn write(path: &Path, text: &[u8]) -> anyhow::Result<()> {
    std::fs::create_dir_all(path.parent().expect("a folder and a name"))
        .and_then(|()| std::fs::write(path, text))
        .with_context(|| format!("cannot write {}", path.display()))
}
