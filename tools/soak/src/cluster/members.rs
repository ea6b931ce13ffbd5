//! Three member processes. The others reach each one through a line that can be cut; clients reach it directly.

use std::net::Ipv4Addr;

use postroad_proxy::Proxy;
use serde_json::Value;

use super::traffic::DEFINITIONS;
use super::wait_for;
use crate::books::Violation;
use crate::broker::Broker;
use crate::kill::Plan;

pub(super) const MEMBERS: usize = 3;

pub(super) struct Members {
    pub(super) brokers: Vec<Broker>,
    pub(super) lines: Vec<Proxy>,
}

impl Members {
    /// Starts a broker, and two that join it at the same moment.
    pub(super) fn start(plan: &Plan) -> Result<Self, Violation> {
        let failed = |e| Violation::new(format!("{} cannot be prepared: {e}", plan.folder.display()));
        let mut members = Self { brokers: Vec::new(), lines: Vec::new() };
        for at in (0..).take(MEMBERS) {
            let (folder, host) =
                (plan.folder.join(format!("machine-{at}")), Ipv4Addr::new(127, 0, 0, 20 + at));
            let broker = Broker::prepare(&plan.binary, &folder, host.into()).map_err(failed)?;
            members.lines.push(Proxy::start(broker.http()).map_err(failed)?);
            members.brokers.push(broker);
        }
        let all: Vec<String> = (0..MEMBERS).map(|at| members.address(at)).collect();
        members.configure(0, &[]).map_err(failed)?;
        members.brokers[0].start()?;
        (0..MEMBERS).try_for_each(|at| members.configure(at, &all)).map_err(failed)?;
        members.brokers[1..].iter_mut().try_for_each(Broker::spawn)?;
        Ok(members)
    }

    fn configure(&self, at: usize, join: &[String]) -> std::io::Result<()> {
        let cluster = format!("[cluster]\njoin = {join:?}\nadvertise = {:?}", self.address(at));
        self.brokers[at]
            .configure(&format!("[broker]\nname = \"soak\"\ndata_dir = \"data\"\n{cluster}\n{DEFINITIONS}"))
    }

    fn address(&self, at: usize) -> String {
        format!("http://{}", self.lines[at].address())
    }

    /// Waits until all three vote and follow. Gives the machine that leads, and the member's number of each machine.
    pub(super) fn whole(&mut self) -> Result<(usize, Vec<Value>), Violation> {
        wait_for(|| {
            self.brokers.iter_mut().try_for_each(Broker::check_running)?;
            // Each one must know the leader: the leader's list may be from before a kill.
            let lists =
                self.brokers.iter().map(|broker| broker.ask("members")).collect::<Result<Vec<_>, _>>()?;
            let listed = lists[MEMBERS - 1]["items"].as_array().cloned().unwrap_or_default();
            let follows =
                |m: &&Value| m["reached"] == true && m["role"] != "copy" && m["behind"].as_u64() < Some(100);
            let of_machine = |at| listed.iter().filter(follows).find(|m| m["address"] == self.address(at));
            let all: Vec<&Value> = (0..MEMBERS).filter_map(of_machine).collect();
            let leader = all.iter().position(|m| m["role"] == "leader").filter(|_| all.len() == MEMBERS);
            let leader =
                leader.ok_or_else(|| Violation::new(format!("not all members follow: {listed:?}")))?;
            Ok((leader, all.iter().map(|m| m["member"].clone()).collect()))
        })
    }
}
