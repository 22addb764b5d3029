use super::*;
use crate::arbitrary;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::json;

#[test]
fn a_map_counts_as_five_values_unless_it_is_an_empty_field() {
    for (value, values) in [
        (json!("text"), 1),
        (json!([1, null, []]), 4),
        (json!({}), 5),
        (json!([{}]), 6),
        (json!({"a": {}}), 6),
        (json!({"a": {"b": 1, "c": 2}}), 12),
    ] {
        assert_eq!(count(&value), values, "{value}");
    }
}

#[test]
fn reading_stops_at_a_limit_and_not_at_the_end() {
    let list = |items: usize| format!("[{}0]", "0,".repeat(items - 1));
    assert!(parse_json(list(VALUES_MAX - 1).as_bytes()).is_ok());
    let nested = |levels: usize| "[".repeat(levels) + &"]".repeat(levels);
    assert!(parse_json(nested(DEPTH_MAX).as_bytes()).is_ok());
    for (text, excess) in [
        (list(VALUES_MAX), Excess::Values),
        (format!("{{{}}}", r#""a":0,"#.repeat(VALUES_MAX)), Excess::Values),
        (nested(DEPTH_MAX + 1), Excess::Depth),
        (format!(r#"["{}"]"#, "a".repeat(TEXT_BYTES_MAX + 1)), Excess::Text),
    ] {
        let without_end = &text.as_bytes()[..text.len() - 1];
        assert_eq!(parse_json(without_end), Err(excess.into()));
    }
    assert!(matches!(parse_json(b"{} {}"), Err(ReadError::Syntax(_))));
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_value_counts_the_same_in_a_text_and_in_memory(value in arbitrary::json()) {
        let text = value.to_string();
        let mut reading = Budget::default();
        prop_assert_eq!(reading.read_json(text.as_bytes(), 0).unwrap(), serde_json::from_str::<Value>(&text).unwrap());
        let mut walking = Budget::default();
        walking.add_value(&value, Position::Element).unwrap();
        prop_assert_eq!((reading.values, reading.text_bytes), (walking.values, walking.text_bytes));
        prop_assert_eq!(reading.values, count(&value));
    }
}
