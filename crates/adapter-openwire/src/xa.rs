//! XA transactions (OW-15). The work between a begin and an end is a transaction as in `transaction`. The end hands it to the engine
//! as a part of its branch, because the manager may prepare and commit over another connection.

use crate::adapter::{Adapter, Progress, Reply};
use crate::fault::{Fault, required};
use crate::transaction::{Name, TxnKey};
use postroad_engine_api::{Command, TxnEnd, XaAnswer, XaError, XaOrder, Xid};
use postroad_openwire::{DataArrayResponse, IntegerResponse, TransactionInfo, XaTransactionId};

/// Bytes of each of the two ids of an Xid. The specification allows 64, and some managers take more.
const MAX_XID_PART: usize = 255;
/// Xids that the count of an array can name. The manager's next scan gets the others.
const MAX_RECOVERED: usize = i16::MAX as usize;
/// The votes of a prepare.
const XA_OK: i32 = 0;
const XA_RDONLY: i32 = 3;

/// An order that the engine has not answered.
#[derive(Debug)]
pub(crate) struct Order {
    reply: Reply,
    /// The branch, if the order is to prepare it.
    prepares: Option<Xid>,
}

pub(crate) fn xid_of(id: &XaTransactionId) -> Result<Xid, Fault> {
    let [global, branch] = [&id.global, &id.branch].map(|part| part.as_deref().unwrap_or_default());
    if global.len().max(branch.len()) > MAX_XID_PART {
        return Err(Fault::xa(
            XaError::Invalid,
            format_args!("each part of an Xid can be at most {MAX_XID_PART} bytes long"),
        ));
    }
    Ok(Xid { format: id.format, global: global.to_vec(), branch: branch.to_vec() })
}

impl Adapter {
    pub(crate) fn on_xa(
        &mut self,
        info: &TransactionInfo,
        xid: Option<Xid>,
        commands: &mut Vec<Command>,
    ) -> Result<Progress, Fault> {
        let reply = Reply::from(info.head);
        if info.operation == TransactionInfo::RECOVER {
            return Ok(self.order(XaOrder::Recover, reply, commands));
        }
        let xid = required(xid, "transaction id")?;
        let name = Name::Xa(xid.clone());
        let order = match info.operation {
            TransactionInfo::BEGIN => {
                self.transactions.begin_named(name)?;
                self.resent.iter_mut().for_each(|resent| resent.note_begin(&xid, info.head.id));
                return Ok(Progress::Done);
            }
            TransactionInfo::END => {
                let Some(txn) = self.transactions.leave(&name) else { return Ok(Progress::Done) };
                self.check_resent(txn, &xid, info.head.id);
                self.end_transaction(txn, TxnEnd::Commit, reply, commands);
                return Ok(Progress::Asked);
            }
            TransactionInfo::PREPARE => {
                XaOrder::Prepare { xid: xid.clone(), stamp: self.stamp(info.head.id) }
            }
            TransactionInfo::COMMIT => XaOrder::Commit { xid: xid.clone(), one_phase: true },
            TransactionInfo::COMMIT_PREPARED => XaOrder::Commit { xid: xid.clone(), one_phase: false },
            TransactionInfo::ROLLBACK => XaOrder::RollBack(xid.clone()),
            TransactionInfo::FORGET => XaOrder::Forget(xid.clone()),
            other => return Err(Fault::fatal(format_args!("{other} is not a valid transaction operation"))),
        };
        // A manager's timeout rolls back without an end.
        if let Some(txn) = self.transactions.named.remove(&name) {
            self.check_resent(txn, &xid, info.head.id);
            if info.operation == TransactionInfo::ROLLBACK {
                self.transactions
                    .spoil(txn, &Fault::xa(XaError::RolledBack, "requested by the transaction manager"));
            }
            self.end_transaction(txn, TxnEnd::Commit, Reply(None), commands);
        }
        if self.transactions.is_ending(&xid) {
            return Ok(Progress::Later);
        }
        Ok(self.order(order, reply, commands))
    }

    /// A resent part that may have lost an acknowledgement must not be committed: its message would be delivered again.
    fn check_resent(&mut self, txn: TxnKey, xid: &Xid, end: i32) {
        let Some(resent) = &mut self.resent else { return };
        if !resent.ends_incomplete(xid, end) || self.consumers.all.is_empty() {
            return;
        }
        let text = "its connection was lost, and the client does not resend acknowledgements";
        self.transactions.spoil(txn, &Fault::xa(XaError::RolledBack, text));
        if !std::mem::replace(&mut resent.is_reported, true) {
            let (peer, client) = (&self.peer.address, &self.peer.client_id);
            tracing::warn!(%peer, %client, "an XA transaction was resent after a reconnect, and may lack acknowledgements, so it is rolled back: add maxReconnectAttempts=0 to the client's failover URL");
        }
    }

    /// A client that fails over repeats a command under its old number (FNV-1a).
    fn stamp(&self, command: i32) -> u64 {
        let bytes = self.peer.connection_id.bytes().chain(command.to_be_bytes());
        let digest = bytes.fold(0xcbf2_9ce4_8422_2325, |digest: u64, byte| {
            (digest ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3)
        });
        if self.peer.fails_over { digest | 1 } else { 0 }
    }

    fn order(&mut self, order: XaOrder, reply: Reply, commands: &mut Vec<Command>) -> Progress {
        let key = self.transactions.next_key();
        let prepares = if let XaOrder::Prepare { xid, .. } = &order { Some(xid.clone()) } else { None };
        self.transactions.orders.insert(key, Order { reply, prepares });
        commands.push(Command::Xa { conn: self.conn, tag: key.0, order: Box::new(order) });
        Progress::Asked
    }

    pub(crate) fn xa_answered(&mut self, tag: u64, answer: XaAnswer, commands: &mut Vec<Command>) {
        let Some(Order { reply, prepares }) = self.transactions.orders.remove(&TxnKey(tag)) else {
            return self.part_answered(TxnKey(tag), answer, commands);
        };
        if let Some(xid) = prepares.as_ref().filter(|_| answer == XaAnswer::Done) {
            self.transactions
                .note_prepared(xid)
                .into_iter()
                .for_each(|consumer| self.go_on(consumer, commands));
        }
        let vote = |command, result| IntegerResponse { command, result, ..IntegerResponse::default() };
        match (answer, reply.0) {
            (XaAnswer::Failed(error, text), _) => self.refuse(reply, &Fault::xa(error, text)),
            (XaAnswer::ReadOnly, Some(command)) => self.send(vote(command, XA_RDONLY)),
            (XaAnswer::Done, Some(command)) if prepares.is_some() => self.send(vote(command, XA_OK)),
            (XaAnswer::InDoubt(xids), Some(command)) => {
                let id = |Xid { format, global, branch }| {
                    XaTransactionId { format, global: Some(global.into()), branch: Some(branch.into()) }
                        .into()
                };
                let data = Some(xids.into_iter().take(MAX_RECOVERED).map(id).collect());
                self.send(DataArrayResponse { command, data, ..DataArrayResponse::default() });
            }
            _ => self.respond(reply),
        }
    }
}
