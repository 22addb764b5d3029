//! `scale`: changes how many pods sets have.

use api::v1;
use api::v1::stateful_sets_client::StatefulSetsClient;
use clap::Args;
use client::{Client, change, request_id_or_new};

use crate::error::CliError;
use crate::output::print;
use crate::request_id::check_single_change;
use crate::targets::{self, Selection, name_of_set};

#[derive(Debug, Args)]
pub struct Scale {
    /// The sets: sts NAME… or sts/NAME….
    #[arg(required = true)]
    pub targets: Vec<String>,
    /// New number of pods of each set.
    #[arg(long, value_name = "COUNT")]
    pub replicas: i32,
    #[command(flatten)]
    selection: Selection,
    /// Scale only if the set has this number of replicas now.
    #[arg(long, value_name = "COUNT")]
    current_replicas: Option<i32>,
    /// When scaling down, stop surplus pods that are not ready at once; otherwise the set waits for them.
    #[arg(long)]
    pub force_unready: bool,
}

/// Changes how many pods sets have.
pub(crate) async fn run(
    client: &Client,
    args: &Scale,
    namespace: &str,
    request_id: Option<&String>,
) -> Result<(), CliError> {
    let objects = targets::find_objects_to_change(client, &args.targets, &args.selection, namespace).await?;
    check_single_change(request_id, objects.len())?;
    let names = objects.into_iter().map(name_of_set).collect::<Result<Vec<_>, _>>()?;
    for name in names {
        let request = v1::ScaleStatefulSetRequest {
            namespace: namespace.to_owned(),
            name: name.clone(),
            replicas: Some(args.replicas),
            current_replicas: args.current_replicas,
            request_id: request_id_or_new(request_id)?,
            expected_revision: None,
            force_unready: args.force_unready,
        };
        match change!(client, StatefulSetsClient.scale(request)) {
            // It was deleted after it was listed.
            Err(error) if error.is_not_found() && args.selection.is_given() => {}
            result => {
                result?;
                print::line(format!("statefulset.apps/{name} scaled"));
            }
        }
    }
    Ok(())
}
