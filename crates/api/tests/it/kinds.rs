//! The table of kinds agrees with the domain and with the types of Kubernetes.

use api::kinds::api_version_of;
use domain::ObjectKind;

#[test]
fn every_kind_of_kubernetes_has_a_row_a_type_and_rules() {
    for &kind in ObjectKind::ALL {
        if matches!(kind, ObjectKind::Cluster | ObjectKind::Server | ObjectKind::Token) {
            assert_eq!(api_version_of(kind), None);
            continue;
        }
        let api_version =
            api_version_of(kind).unwrap_or_else(|| panic!("{kind} has no row in crates/messages/src/kinds.rs"));
        assert!(schema::Message::find(api_version, kind.as_str()).is_some(), "{kind} is not in the table of types");
        assert!(schema::has_rules(kind.as_str()), "{kind} has no row in crates/schema/src/kinds.rs");
    }
}
