//! The descriptors that server reflection publishes: every service with its calls, and the packages of generated code.

use prost::Message as _;
use prost_types::FileDescriptorSet;

#[test]
fn every_service_is_published() {
    let files = FileDescriptorSet::decode(api::FILE_DESCRIPTOR_SET).unwrap();
    let mut services: Vec<_> = files
        .file
        .iter()
        .flat_map(|file| {
            let calls = |service: &prost_types::ServiceDescriptorProto| {
                service.method.iter().map(|m| m.name().to_owned()).collect::<Vec<_>>().join(" ")
            };
            file.service.iter().map(move |service| format!("{}.{}: {}", file.package(), service.name(), calls(service)))
        })
        .collect();
    services.sort();
    assert_eq!(
        services,
        [
            "holdfast.internal.v1.Agents: Connect Tunnel Names RenewToken Servers Heartbeat",
            "holdfast.internal.v1.Joining: JoinServer JoinNode",
            "holdfast.internal.v1.Peer: Raft Snapshot Propose Tunnel Founding",
            "holdfast.internal.v1.Relay: Connect Tunnel Heartbeats",
            "holdfast.v1.Backups: Save EndRollCall",
            "holdfast.v1.Cluster: Status Commit CommitMany ListMembers AddMember RemoveMember TransferLeader",
            "holdfast.v1.Configs: ApplyConfigMap GetConfigMap ListConfigMaps DeleteConfigMap ApplySecret GetSecret \
             ListSecrets DeleteSecret",
            "holdfast.v1.Disruptions: Apply Get List Delete",
            "holdfast.v1.History: Watch WatchChanges Diff FindMoment Why ListProblems",
            "holdfast.v1.Nodes: Get List Cordon Uncordon Mark Remove ConfirmRestart",
            "holdfast.v1.Objects: ListKinds Get List Watch Apply Patch Delete",
            "holdfast.v1.Pods: Get List Delete Evict Apply Mark Logs Exec Attach Copy PortForward",
            "holdfast.v1.Services: Apply Get List Delete GetEndpoints ListEndpoints",
            "holdfast.v1.StatefulSets: Apply Get List Scale SetImage Delete RolloutStatus RolloutHistory RolloutUndo Restart \
             Pause Resume GetRevision ListRevisions",
            "holdfast.v1.Storage: ApplyClaim GetClaim ListClaims DeleteClaim ApplyVolume GetVolume ListVolumes DeleteVolume \
             ApplyClass GetClass ListClasses DeleteClass GetAttachment ListAttachments GetClaimUsage",
            "holdfast.v1.Tokens: Create List Revoke Require Rotate GetAuthority",
        ]
    );
}

/// Programs import generated code by these names.
#[test]
fn generated_code_has_the_same_packages_for_ever() {
    let files = FileDescriptorSet::decode(api::FILE_DESCRIPTOR_SET).unwrap();
    for file in &files.file {
        let (go_package, java_package) = match file.package() {
            "holdfast.v1" => ("holdfast.dev/api/v1;holdfastv1", "dev.holdfast.v1"),
            "holdfast.internal.v1" => ("holdfast.dev/api/internal/v1;internalv1", "dev.holdfast.internal.v1"),
            other => panic!("{}: add the packages of {other} here", file.name()),
        };
        let options = file.options.as_ref().expect("every file has options");
        let found = (options.go_package(), options.java_package(), options.java_multiple_files());
        assert_eq!(found, (go_package, java_package, true), "{}", file.name());
    }
}

/// A field that one call needs would be in the requests of all others. The released calls cannot be changed.
#[test]
fn no_further_call_shares_its_request_message() {
    let files = FileDescriptorSet::decode(api::FILE_DESCRIPTOR_SET).unwrap();
    let public = files.file.iter().filter(|file| file.package() == "holdfast.v1");
    let mut uses = std::collections::BTreeMap::<&str, usize>::new();
    for method in public.flat_map(|file| &file.service).flat_map(|service| &service.method) {
        *uses.entry(method.input_type().trim_start_matches(".holdfast.v1.")).or_default() += 1;
    }
    uses.retain(|_, count| 1 < *count);
    let released = [
        ("DeleteRequest", 7),
        ("GetRequest", 16),
        ("ListRequest", 13),
        ("MarkRequest", 2),
        ("NodeRequest", 3),
        ("RolloutRequest", 3),
    ];
    assert_eq!(uses, released.into());
}
