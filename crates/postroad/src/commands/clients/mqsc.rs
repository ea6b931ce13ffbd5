//! `mqsc`: runs a script of MQSC commands against a running broker (MQI-20).

use std::io::Write as _;
use std::path::PathBuf;

use clap::Args;
use postroad_mqsc::{Command, execute, script};

use super::connect::ConnectArgs;
use super::failure::{Failure, usage};

/// The script.
#[derive(Debug, Args)]
pub(crate) struct MqscArgs {
    /// The script, or - for standard input.
    #[arg(default_value = "-")]
    file: PathBuf,
    /// Check the syntax and the attributes, without connecting.
    #[arg(long)]
    check: bool,
    #[command(flatten)]
    connect: ConnectArgs,
}

impl MqscArgs {
    pub(super) fn run(self) -> Result<(), Failure> {
        let invalid = |why: String| usage(format!("{}: {why}", self.file.display()), "no command was run");
        let text = postroad_text::input(&self.file).and_then(postroad_text::text);
        let text = text.map_err(|error| invalid(error.to_string()))?;
        let commands = script(&text).map_err(|fault| invalid(fault.to_string()))?;
        super::block_on(self.run_all(commands))
    }

    async fn run_all(&self, commands: Vec<(usize, postroad_mqsc::Result<Command>)>) -> Result<(), Failure> {
        let client = if self.check { None } else { Some(self.connect.connect().await?) };
        let (count, mut failed) = (commands.len(), 0);
        for (line, command) in commands {
            let result = match (command, &client) {
                (Ok(command), Some(client)) => execute(client, &command).await,
                (command, _) => command.and_then(|command| command.check()),
            };
            match result {
                Ok(reply) => {
                    reply.warnings.iter().for_each(|warning| eprintln!("line {line}: warning: {warning}"));
                    write!(std::io::stdout(), "{reply}")?;
                }
                Err(postroad_mqsc::Error::Client(error)) => {
                    return Err(Failure::from(error).and(&format!("the script stopped at line {line}")));
                }
                Err(error) => {
                    failed += 1;
                    eprintln!("line {line}: error: {error}");
                }
            }
        }
        if let Some(client) = client {
            client.close().await?;
        }
        if failed > 0 {
            return Err(Failure::failed(format!("{failed} of {count} commands failed")));
        }
        Ok(())
    }
}
