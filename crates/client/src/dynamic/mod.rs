//! Objects of every kind of the Kubernetes API, as JSON. Kinds without a message of their own, such as `Deployment`, are reached only
//! through this module.
//!
//! ```no_run
//! use holdfast_client::Client;
//! use holdfast_client::dynamic::{self, ApiResource, Patch, WriteOptions};
//!
//! # async fn example(client: &Client) -> Result<(), holdfast_client::Error> {
//! let deployments = ApiResource::find(client, "deploy").await?;
//! let patch = Patch::Merge(serde_json::json!({"spec": {"replicas": 3}}));
//! let scaled = dynamic::patch(client, &deployments, "default", "web", &patch, &WriteOptions::default()).await?;
//! assert_eq!(scaled.object.json()["spec"]["replicas"], 3);
//! # Ok(())
//! # }
//! ```

mod object;
mod read;
mod resource;
mod watch;
mod write;

pub use object::DynamicObject;
pub use read::{ListOptions, Pages, find, get, get_with_cells, list};
pub use resource::ApiResource;
pub use watch::{Change, ChangeType, Watch};
pub use write::{Changed, DeleteOptions, Deleted, Patch, Propagation, WriteOptions, apply, delete, patch, update};
