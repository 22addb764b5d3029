//! An autoscaler, a deployer with rollback, and caches. `tests/clients/test_under_faults.py` says what it reads and prints.

#![allow(clippy::print_stdout, reason = "it reports to its test")]

use std::cell::Cell;
use std::time::Duration;

use holdfast_client::{Client, Error, Set, v1};
use tokio::sync::mpsc;

const NAMESPACE: &str = "rust";
const PATIENCE: Duration = Duration::from_secs(600);

async fn autoscale(client: &Client, is_over: &Cell<bool>) -> Result<(), Error> {
    let (mut maps, mut replicas) = (client.cache::<v1::ConfigMap>("default").await?, 1);
    while !is_over.get() {
        let wanted = maps.get("default", "load").and_then(|load| load.data.get("replicas")?.parse().ok());
        if let Some(wanted) = wanted.filter(|wanted| *wanted != replicas) {
            replicas = wanted;
            println!("scaled {} {replicas}", client.set(NAMESPACE, "web").scale(replicas).await?.revision);
        }
        maps.changed().await?;
    }
    Ok(())
}

/// Whether the rollout is done. A held pod is not the fault of the image, so that is waited for.
async fn is_rolled_out(set: &Set) -> Result<bool, Error> {
    loop {
        match set.wait_for_rollout(PATIENCE).await {
            Err(Error::Stuck(why)) if why.reason == "NotReady" => return Ok(false),
            Err(Error::Stuck(_)) => {}
            outcome => return outcome.map(|_| true),
        }
    }
}

async fn deploy(app: Set, is_over: &Cell<bool>) -> Result<(), Error> {
    for number in (1..).take_while(|_| !is_over.get()) {
        let image = format!("{}:{number}", if number % 2 == 0 { "broken" } else { "nginx" });
        println!("deployed {} {image}", app.set_image("", &image).await?.revision);
        if !is_rolled_out(&app).await? {
            println!("undone {} {image}", app.undo().await?.revision);
            while !is_rolled_out(&app).await? {}
        }
    }
    Ok(())
}

async fn keep_caches(client: &Client, is_over: &Cell<bool>) -> Result<(), Error> {
    let (mut pods, mut sets) = (client.cache::<v1::Pod>("").await?, client.cache::<v1::StatefulSet>("").await?);
    let (sender, mut lines) = mpsc::channel(1);
    std::thread::spawn(move || std::io::stdin().lines().try_for_each(|line| sender.blocking_send(line.ok()?).ok()));
    let revision = loop {
        tokio::select! {
            changed = pods.changed() => drop(changed?),
            changed = sets.changed() => drop(changed?),
            line = lines.recv() => match line.map(|line| line.parse::<u64>()) {
                Some(Ok(revision)) => break revision,
                Some(Err(_)) => is_over.set(true),
                None => std::process::exit(1),
            },
        }
    };
    tokio::try_join!(pods.until(|pods| revision <= pods.revision()), sets.until(|sets| revision <= sets.revision()))?;
    let pods = pods.iter().map(|pod| (&pod.metadata, 0));
    let sets = sets.iter().map(|set| (&set.metadata, set.status.as_ref().map_or(0, |status| status.ready_replicas)));
    for (metadata, ready) in pods.chain(sets) {
        let v1::ObjectMeta { namespace, name, resource_version, .. } = metadata.clone().unwrap_or_default();
        println!("cached {namespace}/{name} {resource_version} {ready}");
    }
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), Error> {
    let (client, is_over) = (Client::find()?.with_timeout(PATIENCE), Cell::new(false));
    let change = async {
        tokio::try_join!(autoscale(&client, &is_over), deploy(client.set(NAMESPACE, "app"), &is_over))?;
        println!("stopped");
        Ok(())
    };
    tokio::try_join!(change, keep_caches(&client, &is_over)).map(drop)
}
