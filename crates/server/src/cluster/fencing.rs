//! Fencing: how a broker learns that a later generation has replaced it (DR-2, DR-3).
//!
//! No stranger can tell it so. It believes the process that answers at the address of one of its members, and a generation that was
//! signed with the cluster's secret. A neighbour shows that signature, and so does a member that an earlier takeover left behind.

use crate::cluster::retired::write_synced;
use crate::cluster::{Common, MemberInfo, Secrets, Transport, call};
use crate::handoff::{EngineHandle, Input};
use crate::reactor::tls::Certificates;
use crate::startup::storage::{RECOVERED, StorageError};
use axum::body::Body;
use axum::http::{Request, StatusCode, header};
use postroad_durable::member::Succession;
use postroad_engine::Engine;
use postroad_model::id::BrokerId;
use postroad_model::transit::Generation;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// The refusal of a member whose generation was replaced.
pub(crate) const SUPERSEDED: &str = "a later generation of this broker has taken over";
/// The path at which two brokers with one id, which follows it, compare their generations.
pub(crate) const GENERATION: &str = "/cluster/generation";
/// The pause between two calls of the former members, and the time that one call may take.
const POLL: Duration = Duration::from_secs(2);

/// The members that takeovers have left behind. Any of them may have taken over too.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Former {
    addresses: BTreeSet<String>,
    /// The secrets with which they would sign.
    secrets: Secrets,
    /// They are shown the new generation, which stops them. Not after `recover`, which may have run on a copy.
    was_forced: bool,
}

impl Former {
    /// Those of a single broker, as `recover` has noted them.
    pub(crate) fn read(folder: &Path) -> Result<Self, StorageError> {
        let file = folder.join(RECOVERED);
        let read = std::fs::read(&file).and_then(|text| match text.is_empty() {
            true => Ok(Self::default()),
            false => Ok(serde_json::from_slice(&text)?),
        });
        match read {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(Self::default()),
            read => read.map_err(|source| StorageError::Folder { folder: file, source }),
        }
    }
}

fn statement(number: u64) -> Vec<u8> {
    format!("generation {number}").into_bytes()
}

/// Signs a new generation, and adds the members that it leaves behind to the cluster's settings.
pub(crate) fn sign(succession: &mut Succession, was_forced: bool) -> std::io::Result<Former> {
    let mut common: Common = serde_json::from_str(&succession.settings)?;
    common.former.addresses.extend(succession.left_behind.iter().cloned());
    common.former.was_forced = was_forced;
    common.former.secrets.include(&common.secrets);
    succession.generation.proof = common.former.secrets.sign(&statement(succession.generation.number));
    succession.settings = common.text();
    Ok(common.former)
}

/// The same for a single broker, which has no cluster's settings, and keeps them in its folder.
pub(crate) fn sign_alone(succession: &mut Succession, folder: &Path) -> std::io::Result<()> {
    write_synced(&folder.join(RECOVERED), &serde_json::json!(sign(succession, false)?).to_string())
}

/// Whether a present or former member of this cluster has begun the generation.
fn is_proved(generation: &Generation, common: &Common) -> bool {
    let statement = Some(statement(generation.number));
    [&common.secrets, &common.former.secrets].iter().any(|it| it.verify(&generation.proof) == statement)
}

/// Whether a caller is a member of an earlier generation of this broker.
pub(crate) fn is_earlier(caller: &MemberInfo, broker: BrokerId, generation: u64) -> bool {
    caller.generation < generation && caller.broker.is_none_or(|its| its == broker)
}

/// Stops a serving broker when it learns of a later generation.
#[derive(Clone, Debug)]
pub(crate) struct Fence {
    /// The cluster, if the broker leads one.
    transport: Option<Transport>,
    /// Else this has its former members.
    single: Arc<Common>,
    broker: BrokerId,
    own: Generation,
    engine: EngineHandle,
}

impl Fence {
    /// An isolated broker serves nobody, so nothing stops it.
    pub(crate) fn new(
        config: &postroad_config::Config,
        transport: Option<Transport>,
        (state, engine): (&Engine, EngineHandle),
    ) -> Result<Self, StorageError> {
        let is_single = transport.is_none() && !config.is_isolated;
        let former = if is_single { Former::read(&config.data_dir)? } else { Former::default() };
        let own = state.forks().last().map(|fork| fork.generation.clone()).unwrap_or_default();
        let single = Arc::new(Common { former, ..Common::default() });
        Ok(Self { transport, single, broker: state.broker_id(), own, engine })
    }

    fn common(&self) -> Arc<Common> {
        self.transport.as_ref().map_or_else(|| Arc::clone(&self.single), Transport::common)
    }

    /// Somebody shows a generation of this broker. Stops the engine, and returns true, if it is a later one and genuine.
    pub(crate) fn hear(&self, shown: &Generation) -> bool {
        let is_replaced = shown.number > self.own.number && is_proved(shown, &self.common());
        if is_replaced {
            self.engine.send(Input::Replaced);
        }
        is_replaced
    }

    /// Compares generations with the former members, until this one is replaced.
    pub(crate) async fn watch(self, certificates: Certificates) {
        let mut rivals = BTreeSet::new();
        loop {
            let Former { addresses, was_forced, .. } = self.common().former.clone();
            if addresses.is_empty() {
                return;
            }
            let members = self.transport.as_ref().map(Transport::addresses).unwrap_or_default();
            let absent = addresses.iter().filter(|it| !members.values().any(|own| own == *it));
            let asked = absent.map(async |it| (it, self.generation_at(it, was_forced, &certificates).await));
            for (address, answer) in futures_util::future::join_all(asked).await {
                match answer {
                    Ok(generation) if self.hear(&generation) => {
                        return tracing::error!(
                            address,
                            generation.number,
                            "a former cluster member also reports that it has taken over the broker"
                        );
                    }
                    Ok(Generation { number, .. })
                        if number != self.own.number && rivals.insert(address.clone()) =>
                    {
                        tracing::warn!(
                            address,
                            number,
                            "a former cluster member is running a different generation of this broker: stop it if this persists"
                        );
                    }
                    Ok(_) => {}
                    Err(error) => {
                        tracing::debug!(address, error, "failed to check a former member for a takeover");
                    }
                }
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// The call has no secret, because the address may belong to somebody else by now.
    async fn generation_at(
        &self,
        address: &str,
        shows_own: bool,
        certificates: &Certificates,
    ) -> Result<Generation, String> {
        let shown = serde_json::json!(shows_own.then_some(&self.own)).to_string();
        let request = Request::post(format!("{GENERATION}/{}", self.broker))
            .header(header::CONTENT_TYPE, "application/json")
            .body(Body::from(shown));
        let asking = async {
            let answer =
                call::ask(address, certificates, request.map_err(|error| error.to_string())?).await?;
            if answer.status() != StatusCode::OK {
                return Err(call::reason(answer).await);
            }
            call::json(answer).await
        };
        tokio::time::timeout(POLL, asking).await.unwrap_or_else(|_| Err("request timed out".to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::Amendment;

    fn cluster() -> Common {
        Common::default().amended(Amendment::AddSecret)
    }

    /// Generation 7, and the settings with which it goes on.
    fn taken_over(before: &Common) -> (Generation, Common) {
        let generation = Generation { number: 7, proof: String::new() };
        let mut succession =
            Succession { generation, settings: before.text(), left_behind: vec!["a".into()] };
        sign(&mut succession, true).unwrap();
        (succession.generation, serde_json::from_str(&succession.settings).unwrap())
    }

    #[test]
    fn only_the_own_secret_proves_a_generation_and_only_its_number() {
        let (own, other) = (cluster(), cluster());
        assert!(is_proved(&taken_over(&own).0, &own));
        assert!(!is_proved(&Generation { number: 8, ..taken_over(&own).0 }, &own));
        assert!(!is_proved(&taken_over(&other).0, &own));
        assert!(!is_proved(&Generation { number: 7, proof: String::new() }, &own));
    }

    #[test]
    fn former_members_are_believed_in_a_new_cluster_until_its_secret_is_rotated() {
        let first = cluster();
        let (rival, _) = taken_over(&first);
        let second = Common { former: taken_over(&first).1.former, ..cluster() };
        assert!(is_proved(&rival, &second));
        assert!(is_proved(&taken_over(&second).0, &first));
        let rotated = second.amended(Amendment::AddSecret).amended(Amendment::DropOldSecrets);
        assert!(!is_proved(&rival, &rotated) && rotated.former.addresses.is_empty());
    }
}
