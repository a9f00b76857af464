//! Connections between simulated nodes.

use std::collections::BTreeSet;
use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, ready};

use futures::future::BoxFuture;
use serverv2_raft_simulated::simulation::{Listener, Net, Stream};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use turmoil::net::{TcpListener, TcpStream};

use crate::trace::{self, note};

/// Port on which nodes listen for peers.
const PORT: u16 = 7000;

/// Returns a node's host name.
pub(crate) fn name(node: u64) -> String {
    format!("node{node}")
}

/// Returns a node's socket address.
pub(crate) fn address(node: u64) -> String {
    format!("{}:{PORT}", name(node))
}

fn number(name: &str) -> u64 {
    let name = name.split(':').next().unwrap_or_default();
    name.trim_start_matches("node").parse().unwrap_or_default()
}

/// The directed links that are partitioned, and the node that alone can call others. Shared with the fault injector.
#[derive(Clone, Default)]
pub(crate) struct Partitions {
    links: Arc<Mutex<BTreeSet<(u64, u64)>>>,
    /// Zero for none.
    sole_caller: Arc<AtomicU64>,
}

impl Partitions {
    /// Replaces the set of partitioned links.
    pub(crate) fn set(&self, partitions: BTreeSet<(u64, u64)>) {
        *self.links.lock().unwrap_or_else(PoisonError::into_inner) = partitions;
    }

    fn between(&self, a: u64, b: u64) -> bool {
        let partitions = self.links.lock().unwrap_or_else(PoisonError::into_inner);
        partitions.contains(&(a, b)) || partitions.contains(&(b, a))
    }

    /// Makes a firewall reset the connections that all other nodes open. They still answer calls.
    pub(crate) fn set_sole_caller(&self, node: Option<u64>) {
        self.sole_caller.store(node.unwrap_or(0), Ordering::Relaxed);
    }

    fn may_call(&self, node: u64) -> bool {
        [0, node].contains(&self.sole_caller.load(Ordering::Relaxed))
    }
}

/// Opens one node's outgoing connections.
pub(crate) struct SimNet {
    pub(crate) node: u64,
    pub(crate) partitions: Partitions,
}

impl Net for SimNet {
    fn connect<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Stream>> {
        Box::pin(async move {
            let (from, to) = (self.node, number(address));
            match TcpStream::connect(address).await {
                Ok(stream) => {
                    note!("n{from} connects to n{to}");
                    let firewall = Some(self.partitions.clone());
                    Ok(Box::new(Traced { stream, from, to, firewall }) as Stream)
                }
                // turmoil also returns an error for a partitioned link. On a real network, the attempt would hang.
                Err(_) if self.partitions.between(from, to) => std::future::pending().await,
                Err(error) => Err(error),
            }
        })
    }
}

/// A node's listener.
pub(crate) struct SimListener {
    node: u64,
    listener: TcpListener,
}

impl SimListener {
    /// Listens on the currently running simulated host.
    pub(crate) async fn bind(node: u64) -> io::Result<Box<dyn Listener>> {
        let listener = TcpListener::bind(("0.0.0.0", PORT)).await?;
        Ok(Box::new(Self { node, listener }))
    }
}

impl Listener for SimListener {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<Stream>> {
        Box::pin(async move {
            let (stream, from) = self.listener.accept().await?;
            let to = turmoil::reverse_lookup(from.ip()).as_deref().map_or(0, number);
            Ok(Box::new(Traced { stream, from: self.node, to, firewall: None }) as Stream)
        })
    }
}

/// A stream whose written bytes are added to the trace.
struct Traced {
    stream: TcpStream,
    from: u64,
    to: u64,
    /// Set at the end that has opened the connection.
    firewall: Option<Partitions>,
}

impl AsyncRead for Traced {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Traced {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if self.firewall.as_ref().is_some_and(|it| !it.may_call(self.from)) {
            return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
        }
        let count = ready!(Pin::new(&mut self.stream).poll_write(cx, bytes))?;
        trace::sent(self.from, self.to, &bytes[..count]);
        Poll::Ready(Ok(count))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
