//! `set`: changes the images, variables or resources of a set's containers.

use clap::Subcommand;
use client::{Client, Resource};
use console::error::CliError;
use console::print;
use serde_json::{Map, Value, json};

use crate::assignments;
use crate::kinds::Kind;
use crate::stored_object::StoredObject;
use crate::targets::Targets;

#[derive(Debug, Subcommand)]
pub enum Set {
    /// Change the images of containers: set image sts/NAME CONTAINER=IMAGE….
    Image {
        /// sts/NAME or sts NAME, then CONTAINER=IMAGE; * is every container.
        #[arg(required = true)]
        words: Vec<String>,
    },
    /// Change environment variables: set env sts/NAME KEY=VALUE… KEY-….
    Env {
        /// sts/NAME or sts NAME, then KEY=VALUE to set a variable, or KEY- to remove it.
        #[arg(required = true)]
        words: Vec<String>,
        /// Change only this container [default: all].
        #[arg(short, long, default_value = "*", hide_default_value = true)]
        container: String,
    },
    /// Change the requests and limits of containers: set resources sts/NAME --requests=cpu=250m,memory=64Mi.
    Resources {
        /// sts/NAME or sts NAME.
        #[arg(required = true, num_args = 1..=2)]
        target: Vec<String>,
        /// Resources to reserve, such as cpu=250m; 0 removes a request.
        #[arg(long, value_delimiter = ',', value_name = "NAME=QUANTITY")]
        requests: Vec<String>,
        /// Maximum resources, such as memory=64Mi; 0 removes a limit.
        #[arg(long, value_delimiter = ',', value_name = "NAME=QUANTITY")]
        limits: Vec<String>,
        /// Change only this container [default: all].
        #[arg(short, long, default_value = "*", hide_default_value = true)]
        container: String,
    },
}

/// Changes the images, variables or resources of a set's containers.
pub(crate) async fn run(
    client: &Client,
    verb: &Set,
    namespace: &str,
    request_id: Option<&String>,
) -> Result<(), CliError> {
    let (target, changes) = match verb {
        Set::Image { words } => assignments::split_target(words, "CONTAINER=IMAGE")?,
        Set::Env { words, .. } => assignments::split_target(words, assignments::FORM)?,
        Set::Resources { target, .. } => (target.as_slice(), [].as_slice()),
    };
    let name = Targets::parse_set(target)?;
    let stored = StoredObject { client, kind: &Kind::Typed(Resource::StatefulSet), namespace, name: &name, request_id };
    let (is_changed, what) = match verb {
        Set::Image { .. } => (stored.modify(|set| set_images(set, changes)).await?, "image"),
        Set::Env { container, .. } => (stored.modify(|set| set_env(set, changes, container)).await?, "env"),
        Set::Resources { requests, limits, container, .. } => {
            if requests.is_empty() && limits.is_empty() {
                return Err(CliError::usage("nothing to change: expected --requests or --limits"));
            }
            let set_all = |set: &mut Value| {
                set_quantities(set, "requests", requests, container)?;
                set_quantities(set, "limits", limits, container)
            };
            (stored.modify(set_all).await?, "resource requirements")
        }
    };
    let word = if is_changed { "updated" } else { "unchanged" };
    print::line(format!("{} {what} {word}", stored.output_name()));
    Ok(())
}

/// The containers with a name; `*` stands for all.
fn containers<'a>(set: &'a mut Value, wanted: &str) -> Result<Vec<&'a mut Map<String, Value>>, CliError> {
    let list = set.pointer_mut("/spec/template/spec/containers").and_then(Value::as_array_mut);
    let list = list.ok_or_else(|| CliError::refused("the set has no containers"))?;
    let name = |container: &Value| container["name"].as_str().unwrap_or_default().to_owned();
    let names = list.iter().map(name).collect::<Vec<_>>().join(", ");
    let is_wanted = |container: &&mut Value| wanted == "*" || container["name"] == wanted;
    let found: Vec<_> = list.iter_mut().filter(is_wanted).filter_map(Value::as_object_mut).collect();
    if found.is_empty() {
        return Err(CliError::refused(format!("the set has no container {wanted:?}"))
            .hint(format!("its containers are: {names}")));
    }
    Ok(found)
}

fn set_images(set: &mut Value, images: &[String]) -> Result<(), CliError> {
    for pair in images {
        let Some((wanted, image)) = pair.split_once('=').filter(|(name, image)| !name.is_empty() && !image.is_empty())
        else {
            return Err(CliError::usage(format!("invalid image {pair:?}: expected CONTAINER=IMAGE")));
        };
        for container in containers(set, wanted)? {
            container.insert("image".to_owned(), json!(image));
        }
    }
    Ok(())
}

fn set_env(set: &mut Value, changes: &[String], wanted: &str) -> Result<(), CliError> {
    for container in containers(set, wanted)? {
        let mut env = container.remove("env").and_then(|env| env.as_array().cloned()).unwrap_or_default();
        for change in changes {
            let (key, value) = assignments::parse(change)?;
            let at = env.iter().position(|variable| variable["name"] == key);
            match (at, value) {
                (Some(at), None) => drop(env.remove(at)),
                (None, None) => {}
                (Some(at), Some(value)) => env[at] = json!({"name": key, "value": value}),
                (None, Some(value)) => env.push(json!({"name": key, "value": value})),
            }
        }
        if !env.is_empty() {
            container.insert("env".to_owned(), Value::Array(env));
        }
    }
    Ok(())
}

fn set_quantities(set: &mut Value, part: &str, pairs: &[String], wanted: &str) -> Result<(), CliError> {
    for pair in pairs {
        let Some((name, quantity)) = pair.split_once('=') else {
            return Err(CliError::usage(format!(
                "invalid resource {pair:?}: expected NAME=QUANTITY, such as cpu=250m"
            )));
        };
        for container in containers(set, wanted)? {
            let resources = container.entry("resources").or_insert_with(|| json!({}));
            if quantity != "0" {
                resources[part][name] = json!(quantity);
            } else if let Some(known) = resources.get_mut(part).and_then(Value::as_object_mut) {
                known.remove(name);
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample() -> Value {
        json!({"metadata": {"labels": {"app": "web"}}, "spec": {"template": {"spec": {"containers": [
            {"name": "a", "image": "x", "env": [{"name": "K", "value": "1"}]}, {"name": "b", "image": "x"}]}}}})
    }

    fn words(text: &str) -> Vec<String> {
        text.split(' ').map(str::to_owned).collect()
    }

    #[test]
    fn images_variables_and_resources_are_set_by_container() {
        let mut set = sample();
        set_images(&mut set, &words("a=y")).unwrap();
        set_env(&mut set, &words("K=2 L=3"), "a").unwrap();
        set_env(&mut set, &words("K-"), "*").unwrap();
        set_quantities(&mut set, "limits", &words("cpu=1 memory=64Mi"), "b").unwrap();
        set_quantities(&mut set, "limits", &words("cpu=0"), "b").unwrap();
        let expected = json!([
            {"name": "a", "image": "y", "env": [{"name": "L", "value": "3"}]},
            {"name": "b", "image": "x", "resources": {"limits": {"memory": "64Mi"}}}]);
        assert_eq!(set.pointer("/spec/template/spec/containers"), Some(&expected));
        let error = set_images(&mut set, &words("c=y")).unwrap_err();
        assert_eq!(error.hint.as_deref(), Some("its containers are: a, b"));
    }
}
