//! `experiment page`: serves a live page of a cluster on this machine. It calls the servers and the launcher as any other command does.

mod exit;
mod film;
mod former;
mod frame;
mod http;
mod sampling;
mod subject;

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::Arc;

use clap::Args;
use cli::past::{self, view::View};
use client::ClusterAddress;
use console::error::CliError;
use console::{print, terminal};
use tokio::net::TcpListener;

use self::film::Film;
use self::http::Site;
use self::subject::Subject;

#[derive(Debug, Args)]
pub struct Page {
    /// Port on 127.0.0.1 [default: a free one].
    #[arg(long, default_value_t = 0, hide_default_value = true)]
    port: u16,
}

pub(crate) async fn run(address: &ClusterAddress, past: Option<&PathBuf>, args: &Page) -> Result<(), CliError> {
    let film = Film::default();
    let mut subject = None;
    let view = if let Some(past) = past {
        let trace = past::read(past)?;
        frame::of_past(&trace).into_iter().for_each(|frame| film.add(frame));
        View::of(&trace, trace.end())?
    } else {
        let subject = subject.insert(Subject::open(address).await?);
        match subject.dir().map(past::read) {
            Some(Ok(trace)) => frame::of_past(&trace).into_iter().for_each(|frame| film.add(frame)),
            Some(Err(error)) => {
                print::note(format!("warning: the page begins now, because the past cannot be read: {error}"))
            }
            None => {}
        }
        View::present(subject.client.clone())
    };
    let failed = |error| CliError::refused(format!("listening on port {} of 127.0.0.1: {error}", args.port));
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, args.port)).await.map_err(failed)?;
    let host = listener.local_addr().map_err(failed)?;
    let site = Arc::new(Site { host, key: client::new_request_id()?, film, view, subject });
    print::line(format!("http://{host}/{}/", site.key));
    print::note("open this address in a browser; Ctrl-C ends the page, and leaves the faults as they are");
    let following = async {
        match &site.subject {
            Some(subject) => Box::pin(sampling::follow(subject, &site.film)).await,
            None => std::future::pending().await,
        }
    };
    tokio::select! {
        _ = terminal::wait_for_signal() => {}
        () = http::serve(listener, Arc::clone(&site)) => {}
        () = following => {}
    }
    Ok(())
}
