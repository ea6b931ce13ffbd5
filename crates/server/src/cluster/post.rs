//! Letters between members, on a thread of its own: it goes on while the member changes its role. Each member sends over connections
//! that it has made, and the other end says now and then that letters arrive. What is lost is sent again by who wrote it.

use crate::ServeError;
use crate::cluster::call::{self, CARD, MEMBER, SECRET};
use crate::cluster::card::Card;
use crate::cluster::part::FromMember;
use crate::tls::Certificates;
use crate::websocket::Upgraded;
use bytes::{Buf, Bytes, BytesMut};
use postroad_cluster::{Letter, MemberId};
use postroad_durable::member::Identity;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::sync::mpsc;
use tokio::task::{JoinHandle, LocalSet};
use tokio::time::Instant;

/// The path at which members take letters.
pub(crate) const LETTERS: &str = "/cluster/letters";
/// Letters that wait for a connection at most; others are dropped.
const WAITING: usize = 1_024;
/// Bytes of a letter at most.
const LONGEST: u32 = 1 << 30;
/// How long a member that can't be reached is left alone.
const REST: Duration = Duration::from_millis(100);
/// Different reasons that are logged while a member can not be reached.
const REASONS: usize = 16;
/// How long letters may go out without a word that they arrive.
const SILENCE: Duration = Duration::from_secs(2);
/// How long a member may send nothing before its connection is closed. Its machine may be gone.
const GONE: Duration = Duration::from_secs(10);
/// After so long without letters an empty one is sent.
const IDLE: Duration = Duration::from_millis(500);
/// How often the word is sent that letters arrive.
const WORD: Duration = Duration::from_millis(200);

/// Sends letters. Clones share one thread, which ends with the last of them.
#[derive(Clone, Debug)]
pub(crate) struct Post {
    orders: mpsc::UnboundedSender<Order>,
    card: Arc<Card>,
    /// The latest card of each member that has connected.
    cards: Arc<Mutex<BTreeMap<MemberId, Card>>>,
}

#[derive(Debug)]
enum Order {
    Members(BTreeMap<MemberId, String>),
    Letters(Vec<Letter>),
    Came(MemberId, String, Box<Upgraded>),
    Owner(mpsc::UnboundedSender<FromMember>),
}

impl Post {
    /// Starts the thread, for the letters of this member.
    pub(crate) fn start(
        &Identity { me, secret, .. }: &Identity,
        card: Card,
        certificates: Certificates,
    ) -> Result<Self, ServeError> {
        let (orders, inbox) = mpsc::unbounded_channel();
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(ServeError::Thread)?;
        let headers = [
            (MEMBER, me.to_string()),
            (SECRET, call::hex(&secret)),
            (CARD, serde_json::json!(card).to_string()),
        ];
        let thread = std::thread::Builder::new().name("postroad-members".to_owned());
        let run = move || {
            let office = Office {
                headers,
                me,
                certificates,
                lines: BTreeMap::new(),
                members: BTreeMap::new(),
                callers: BTreeMap::new(),
                owner: Rc::default(),
            };
            runtime.block_on(LocalSet::new().run_until(office.run(inbox)));
        };
        thread.spawn(run).map_err(ServeError::Thread)?;
        Ok(Self { orders, card: Arc::new(card), cards: Arc::default() })
    }

    /// The facts of this member.
    pub(crate) fn card(&self) -> &Card {
        &self.card
    }

    /// The facts of another one.
    pub(crate) fn card_of(&self, member: MemberId) -> Option<Card> {
        self.cards.lock().unwrap_or_else(PoisonError::into_inner).get(&member).cloned()
    }

    /// These are the members, and where each is reached.
    pub(crate) fn members(&self, addresses: BTreeMap<MemberId, String>) {
        self.order(Order::Members(addresses));
    }

    /// Sends letters, in this order.
    pub(crate) fn send(&self, letters: Vec<Letter>) {
        if !letters.is_empty() {
            self.order(Order::Letters(letters));
        }
    }

    /// A member has connected to send letters.
    pub(crate) fn came(&self, from: MemberId, card: Card, connection: Upgraded) {
        let address = card.address.clone();
        self.cards.lock().unwrap_or_else(PoisonError::into_inner).insert(from, card);
        self.order(Order::Came(from, address, Box::new(connection)));
    }

    /// From now on letters that arrive go here.
    pub(crate) fn deliver_to(&self, owner: mpsc::UnboundedSender<FromMember>) {
        self.order(Order::Owner(owner));
    }

    fn order(&self, order: Order) {
        // The thread ends only with its last order.
        let _ = self.orders.send(order);
    }
}

type Owner = Rc<RefCell<Option<mpsc::UnboundedSender<FromMember>>>>;

struct Office {
    headers: [(axum::http::HeaderName, String); 3],
    me: MemberId,
    certificates: Certificates,
    lines: BTreeMap<MemberId, Line>,
    members: BTreeMap<MemberId, String>,
    /// The address of each member that is connected, and the task that reads its letters. Callers are answered also if they are
    /// unknown here: they may have joined while this member was away, or must be told that they were removed.
    callers: BTreeMap<MemberId, (String, JoinHandle<()>)>,
    owner: Owner,
}

/// The way to one member.
struct Line {
    address: String,
    letters: mpsc::Sender<Bytes>,
    task: JoinHandle<()>,
}

impl Drop for Line {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Office {
    async fn run(mut self, mut orders: mpsc::UnboundedReceiver<Order>) {
        while let Some(order) = orders.recv().await {
            let left = self.callers.extract_if(.., |_, (_, reading)| reading.is_finished()).count();
            let changed = left > 0 || !matches!(order, Order::Letters(_));
            match order {
                Order::Members(addresses) => self.members = addresses,
                Order::Letters(letters) => {
                    for Letter { to, bytes } in letters {
                        if let Some(line) = self.lines.get(&to) {
                            // One that is lost is written again.
                            let _ = line.letters.try_send(bytes);
                        }
                    }
                }
                Order::Came(from, address, connection) => {
                    let owner = Rc::clone(&self.owner);
                    let reading = tokio::task::spawn_local(async move {
                        if let Err(error) = receive(from, *connection, &owner).await {
                            tracing::debug!(from, %error, "a member's connection is lost");
                        }
                    });
                    self.callers.insert(from, (address, reading));
                }
                Order::Owner(owner) => *self.owner.borrow_mut() = Some(owner),
            }
            if changed {
                self.set_lines();
            }
        }
    }

    fn set_lines(&mut self) {
        let callers = self.callers.iter().map(|(member, (address, _))| (*member, address.clone()));
        let addresses: BTreeMap<MemberId, String> = callers.chain(self.members.clone()).collect();
        self.lines.retain(|member, line| addresses.get(member) == Some(&line.address));
        for (&member, address) in addresses.iter().filter(|(member, _)| **member != self.me) {
            if self.lines.contains_key(&member) {
                continue;
            }
            let (letters, inbox) = mpsc::channel(WAITING);
            let carrying =
                carry(member, address.clone(), inbox, self.headers.clone(), self.certificates.clone());
            let task = tokio::task::spawn_local(carrying);
            self.lines.insert(member, Line { address: address.clone(), letters, task });
        }
    }
}

/// Brings letters to a member, over one connection after the other.
async fn carry(
    member: MemberId,
    address: String,
    mut letters: mpsc::Receiver<Bytes>,
    headers: [(axum::http::HeaderName, String); 3],
    certificates: Certificates,
) {
    let mut told = Vec::new();
    loop {
        let connected = call::upgrade(&address, &certificates, LETTERS, headers.clone()).await;
        let error = match connected {
            Ok(stream) => {
                if !std::mem::take(&mut told).is_empty() {
                    tracing::info!(member, address, "a member is reached again");
                }
                match carry_over(stream, &mut letters).await {
                    Ok(()) => return,
                    Err(error) => error.to_string(),
                }
            }
            Err(error) => error,
        };
        if told.len() < REASONS && !told.contains(&error) {
            tracing::warn!(member, address, error, "a member can't be reached");
            told.push(error);
        }
        tokio::time::sleep(REST).await;
        // They are old by now.
        while letters.try_recv().is_ok() {}
    }
}

async fn carry_over(
    stream: impl AsyncRead + AsyncWrite,
    letters: &mut mpsc::Receiver<Bytes>,
) -> std::io::Result<()> {
    let (mut reader, mut writer) = tokio::io::split(stream);
    let listen = async {
        let mut words = [0; 64];
        loop {
            moves(SILENCE, reader.read(&mut words)).await?;
        }
    };
    let send = async {
        while let Some(letter) =
            tokio::time::timeout(IDLE, letters.recv()).await.unwrap_or(Some(Bytes::new()))
        {
            let length = u32::try_from(letter.len()).ok().filter(|length| *length <= LONGEST);
            let head = length.ok_or_else(|| std::io::Error::other("a letter is too long"))?.to_le_bytes();
            writer.write_all_buf(&mut Buf::chain(&head[..], letter)).await?;
            writer.flush().await?;
        }
        Ok(())
    };
    tokio::select! {
        ended = listen => ended,
        ended = send => ended,
    }
}

/// Waits for a read that must bring something within a time.
async fn moves(within: Duration, read: impl Future<Output = std::io::Result<usize>>) -> std::io::Result<()> {
    match tokio::time::timeout(within, read).await?? {
        0 => Err(std::io::ErrorKind::UnexpectedEof.into()),
        _ => Ok(()),
    }
}

/// Passes on the letters of a member, and tells it now and then that they arrive.
async fn receive(from: MemberId, connection: Upgraded, owner: &Owner) -> std::io::Result<()> {
    let stream = connection.socket.attach()?;
    let (reader, mut writer) = tokio::io::split(stream);
    let mut reader = BufReader::new(AsyncReadExt::chain(std::io::Cursor::new(connection.read), reader));
    let mut told = Instant::now();
    loop {
        let length = tokio::time::timeout(GONE, reader.read_u32_le()).await??;
        if length > LONGEST {
            return Err(std::io::Error::other("a letter is too long"));
        }
        let mut letter = BytesMut::with_capacity(length.min(2 << 20) as usize);
        let mut rest = (&mut reader).take(length.into());
        loop {
            // A large letter may take long, as long as it moves.
            if told.elapsed() >= WORD {
                told = Instant::now();
                writer.write_all(&[0]).await?;
                writer.flush().await?;
            }
            if letter.len() == length as usize {
                break;
            }
            moves(GONE, rest.read_buf(&mut letter)).await?;
        }
        if let Some(owner) = owner.borrow().as_ref().filter(|_| length > 0) {
            // Between two roles nobody takes it, and it is sent again.
            let _ = owner.send(FromMember::Letter { from, bytes: letter.freeze() });
        }
    }
}
