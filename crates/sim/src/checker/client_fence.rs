//! `client-fence`: on storage that knows its clients, data arrives only through a client that the log has recorded for the holder
//! of the volume, and never after data of a later client.
//!
//! There is no exception for a pod that a person has declared dead. Clients from before a loss of the log are not judged.

use super::{Checker, Committed};
use crate::history::{Fact, What};
use crate::scene::Scene;
use domain::Event;
use domain::id::{Name, VolumeName};
use std::collections::BTreeMap;

/// See the module.
#[derive(Debug, Default)]
pub struct ClientFence {
    judged_count: u64,
    /// The clients, numbered in the order of the log. `None` for one from before a loss of the log.
    recorded: BTreeMap<Name, Option<usize>>,
    /// The latest client whose data each volume has.
    latest: BTreeMap<VolumeName, (usize, Name)>,
}

impl Checker for ClientFence {
    fn name(&self) -> &'static str {
        "client-fence"
    }

    fn judged_count(&self) -> u64 {
        self.judged_count
    }

    fn on_fact(&mut self, scene: &Scene, fact: &Fact) -> Result<(), String> {
        match &fact.what {
            What::Stored { volume, client } => return self.on_stored(scene, volume, client),
            What::WentBack { .. } => self.recorded.values_mut().for_each(|number| *number = None),
            _ => {}
        }
        Ok(())
    }

    fn on_committed(&mut self, _: &Scene, committed: &Committed<'_>) -> Result<(), String> {
        for step in committed.steps() {
            let Event::ClientMounted { volume, node, address } = step.event else { continue };
            self.judged_count += 1;
            let is_holder = step.before.volumes.get(volume).is_some_and(|record| record.attachments.contains_key(node));
            // A volume that is made anew for another claim gets its former clients again.
            let is_given_again = committed
                .before
                .volumes
                .get(volume)
                .is_some_and(|record| record.clients.iter().any(|known| known.address == *address));
            if !is_holder && !is_given_again {
                return Err(format!("client {address} was recorded for {node}, which does not have volume {volume}"));
            }
            let next = self.recorded.len();
            self.recorded.entry(address.clone()).or_insert(Some(next));
        }
        Ok(())
    }
}

impl ClientFence {
    fn on_stored(&mut self, scene: &Scene, volume: &VolumeName, client: &Name) -> Result<(), String> {
        self.judged_count += 1;
        let Some(number) = self.recorded.get(client) else {
            return Err(format!("volume {volume} took data from {client}, which is not in the log"));
        };
        let is_shared = scene.log.state().volumes.get(volume).is_some_and(|record| record.spec.access.is_shared());
        let Some(number) = number.filter(|_| !is_shared) else { return Ok(()) };
        match self.latest.insert(volume.clone(), (number, client.clone())) {
            Some((later, successor)) if number < later => {
                Err(format!("volume {volume} took data from {client} after that of its successor {successor}"))
            }
            Some(_) | None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checker::story::Story;

    fn story_with(clients: &[&str]) -> Story {
        let mut story = Story::judged_by(ClientFence::default());
        story.has_set("web", 1, &["n1"]);
        story.runs("web-0");
        clients.iter().for_each(|client| mounts(&mut story, "n1", client));
        story
    }

    fn mounts(story: &mut Story, node: &str, client: &str) {
        let volume = story.volume("web-0");
        story.commits("agent", vec![Event::ClientMounted { volume, node: node.into(), address: client.into() }]);
    }

    fn stores(mut story: Story, clients: &[&str]) -> Story {
        for client in clients {
            let volume = story.volume("web-0");
            story.fact(What::Stored { volume, client: (*client).into() });
        }
        story
    }

    #[test]
    fn only_recorded_clients_write_and_in_their_order() {
        stores(story_with(&["a", "b"]), &["a", "a", "b"]).holds();
        stores(story_with(&["a", "b"]), &["b", "a"]).is_broken("after that of its successor");
        stores(story_with(&["a"]), &["b"]).is_broken("not in the log");
    }

    #[test]
    fn a_client_of_a_node_without_the_volume_is_noticed() {
        let mut story = story_with(&[]);
        mounts(&mut story, "n2", "a");
        story.is_broken("does not have volume");
    }
}
