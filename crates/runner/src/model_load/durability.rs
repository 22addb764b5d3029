//! Queries a load's server for the durability settings that may explain lost writes.

use std::time::Duration;

use scenario::recipe::Recipe;
use timeline::server::{Advice, Server};

use super::probe::{ANSWER_WITHIN, Probe};
use super::recorder::Answer;
use crate::containers::Container;

const VALUE_CHARS_MAX: usize = 200;

/// Reads the durability settings. `containers` lists the containers in which the load's clients run, each with the clients' name.
pub(super) async fn ask(probe: &Probe, containers: Vec<(String, Container)>, timeout: Duration) -> Option<Server> {
    let place = |container: &Container| Some((container.pod.clone(), container.name.clone()));
    let Some(client) = &probe.settings else {
        let (_, container) = containers.first().filter(|_| probe.model.image.is_none())?;
        let mut server = Server { place: place(container), ..Server::default() };
        if let Some(recipe) = &probe.recipe {
            ask_by_recipe(probe, recipe, container, &mut server).await;
        }
        return Some(server);
    };
    let mut server = Server::default();
    for (_, container) in &containers {
        let response = probe.adapter(container, timeout).call("durability").await;
        if response.role.is_some() {
            continue;
        }
        server.place = place(container).filter(|_| client.target.is_localhost());
        server.error = response.answer.reason().map(str::to_owned);
        if let Answer::Done(values) = response.answer {
            let value =
                |value: &serde_json::Value| consistency::shorten(value.as_str().unwrap_or_default(), VALUE_CHARS_MAX);
            server.settings = values.as_object()?.iter().map(|(name, given)| (name.clone(), value(given))).collect();
            break;
        }
    }
    Some(server)
}

async fn ask_by_recipe(probe: &Probe, recipe: &Recipe, container: &Container, server: &mut Server) {
    for setting in &recipe.settings {
        let reason = match container
            .run_with_env(&setting.read, &probe.model.variables, &recipe.env, ANSWER_WITHIN)
            .await
        {
            Ok(output) if output.code == 0 => {
                let value =
                    consistency::shorten(&probe.without_password(output.printed.trim().to_owned()), VALUE_CHARS_MAX);
                server.settings.insert(setting.name.clone(), value);
                server
                    .advice
                    .insert(setting.name.clone(), Advice { safe: setting.safe.clone(), against: setting.against });
                continue;
            }
            Ok(output) => output.reason(),
            Err(error) => format!("{error:#}"),
        };
        server.error = Some(probe.without_password(format!("{}: {reason}", setting.name)));
    }
}
