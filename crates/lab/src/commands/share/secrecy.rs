//! Tests of the secrets and the names in archives, which are made of runs without a cluster.

use std::fs::File;
use std::io::Read as _;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use proptest::prelude::*;
use serde_json::{Value, json};
use timeline::{NamedFiles, SecretValue, Timeline};

use super::*;

fn run_of(mut scenario: Value) -> Timeline {
    if scenario["steps"].is_null() {
        scenario["steps"] = json!([{"do": "get pods"}]);
    }
    let mut run = Timeline::default();
    run.source.path = "mine.yaml".into();
    run.source.text = api::manifest::to_yaml(&scenario).unwrap();
    run
}

fn secret(data: &Value) -> Value {
    json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "db"}, "stringData": data})
}

fn value(key: &str, text: &str) -> SecretValue {
    SecretValue { secret: "db".into(), key: key.into(), bytes: text.into() }
}

fn file(named: &str, below: &str, text: &str) -> NamedFiles {
    NamedFiles { named: named.into(), texts: [(below.into(), text.into())].into(), left_out: Vec::new() }
}

/// The whole archive as one text, for a run that has failed with this message.
fn archive(run: &Timeline, failure: &str, public: &[&str]) -> String {
    let dir = tempfile::tempdir().unwrap();
    // The archive has the name of the run's directory, and a random one may contain a mark.
    let kept = dir.path().join("kept");
    fs::create_dir(&kept).unwrap();
    Timeline { failure: Some(failure.into()), ..run.clone() }.write(&kept, None).unwrap();
    let output = dir.path().join("run.tar.gz");
    let public = public.iter().map(ToString::to_string).collect();
    let args = Share { run: Some(kept), output: Some(output.clone()), public, config: ShowConfig::default() };
    let sharing = print::recording(async { super::run(&args, None) }, 1 << 16, false);
    let (shared, _) = tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(sharing);
    shared.unwrap_or_else(|error| panic!("{error:?}\n{}", run.source.text));
    let mut text = String::new();
    flate2::read::GzDecoder::new(File::open(output).unwrap()).read_to_string(&mut text).unwrap();
    text.replace(secrets::HIDDEN, "*")
}

/// A run for each way to pass a password.
fn runs_with(password: &str) -> Vec<Timeline> {
    let step = |start: &str, last: &str| {
        let words: Vec<&str> = start.split(' ').chain([last]).collect();
        run_of(json!({"steps": [{"do": words}]}))
    };
    let login = |entry: Value| {
        let mut secret = secret(&json!({".dockerconfigjson": json!({"auths": {"db.example": entry}}).to_string()}));
        secret["type"] = "kubernetes.io/dockerconfigjson".into();
        run_of(json!({"apply": [secret]}))
    };
    let quoted = json!(password);
    let for_helm = password.replace(',', r"\,");
    let create = "kubectl create secret docker-registry login --docker-password";
    let mut with_file = step("helm install db chart -f", "values.yaml");
    with_file.inputs.files.push(file("values.yaml", "", &format!("auth:\n  password: {quoted}")));
    let mut as_part = step("helm install db chart --set", &format!("seed={for_helm}"));
    as_part.inputs.earlier_secrets.push(value("conf", &format!("seed {quoted} 1")));
    let config = format!("[client]\nuser=ann\npassword = {quoted}\n");
    let rule = format!("user ann on {} ~*", json!(format!(">{password}")));
    let pod = |mut container: Value| {
        (container["name"], container["image"]) = ("main".into(), "busybox".into());
        let spec = json!({"containers": [container]});
        run_of(json!({"apply": [{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "db"}, "spec": spec}]}))
    };
    vec![
        pod(json!({"env": [{"name": "DB_PASSWORD", "value": password}]})),
        pod(json!({"args": ["--requirepass", password]})),
        step(create, password),
        run_of(json!({"steps": [{"do": format!("{create}={}", local_cluster::shell_word(Path::new(password)))}]})),
        step("kubectl set env sts/db", &format!("DB_PASSWORD={password}")),
        step(
            "kubectl patch secret db --type=json -p",
            &json!([{"op": "add", "path": "/stringData/a", "value": password}]).to_string(),
        ),
        step("helm install db chart", &format!("--password={password}")),
        step("helm install db chart --set", &format!("a=1,auth.password={for_helm},b=2")),
        step("helm install db chart --set-string", &format!("passwords={{a,{for_helm}}}")),
        step("helm install db chart --set-literal", &format!("auth.password={password}")),
        step("helm install db chart --set-json", &format!(r#"a=1,auth={{"password":{quoted}}}"#)),
        step("helm install db chart --set", &format!("oauth.clientSecret={for_helm}")),
        step("kubectl set env sts/db", &format!("AWS_SECRET_ACCESS_KEY={password}")),
        step("kubectl exec db-0 -- env", &format!("PGPASSWORD={password}")),
        step("exec db-0 -- sh -c", &format!("PGPASSWORD={} psql", local_cluster::shell_word(Path::new(password)))),
        run_of(json!({"apply": [secret(&json!({"conf": json!({"apiKey": password}).to_string()}))]})),
        with_file,
        run_of(
            json!({"apply": [{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "db"}, "data": {"my.cnf": config}}]}),
        ),
        run_of(json!({"apply": [secret(&json!({"my.cnf": config}))]})),
        as_part,
        login(json!({"username": "ann", "password": password})),
        login(json!({"auth": STANDARD.encode(format!("ann:{password}"))})),
        run_of(json!({"apply": [secret(&json!({"conf": format!("port 1\nrequirepass {quoted}")}))]})),
        run_of(
            json!({"apply": [{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "db"}, "data": {"acl": rule}}]}),
        ),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, max_shrink_iters: 16, ..ProptestConfig::with_cases(12) })]

    #[test]
    fn no_part_of_a_password_is_in_an_archive(password in "[=:\"' ]?QZX[0-9]([=:\"' ,;&]{1,3}QZX[0-9]){1,3}[=:\"' ]?") {
        for run in runs_with(&password) {
            let text = archive(&run, &format!("rejected ({password})"), &[]);
            prop_assert!(text.contains("rejected ("));
            prop_assert_eq!(text.lines().find(|line| line.contains("QZX")), None, "{}", run.source.text);
        }
    }
}

#[test]
fn the_password_of_a_url_or_one_like_a_variable_is_in_no_archive() {
    for step in [
        "kubectl set env sts/db DATABASE_URL=postgres://ann:QZX1@db/shop",
        "kubectl exec db-0 -- psql postgres://ann:QZX1@db/shop?sslmode=disable",
        "helm repo add one https://ann:QZX1=@example.org",
        "helm install db chart --set 'auth.password=$QZXword'",
        "helm install db chart -f https://QZX1@example.org/values.yaml",
        "helm install db chart --values=https://example.org/values.yaml?ref=main&private_token=QZX1&t=QZX2",
        "kubectl apply -f https://QZX1:x-oauth-basic@example.org/db.yaml?sig=QZX2%2B",
    ] {
        assert!(!archive(&run_of(json!({"steps": [{"do": step}]})), "it has failed", &[]).contains("QZX"), "{step}");
    }
}

#[test]
fn the_password_of_an_argument_or_a_connection_string_is_in_no_archive() {
    for step in [
        "exec db-0 -- redis-cli acl setuser ann on >QZX1",
        "exec db-0 -- redis-cli CONFIG SET requirepass QZX1",
        r#"exec db-0 -- sh -c "redis-cli ACL SETUSER ann '>QZX1' >/dev/null; echo >kept""#,
        "exec db-0 -- sh -c 'redis-cli --pass QZX1; psql --password 2>kept'",
        "exec db-0 -- psql 'host=db password=QZX1 dbname=kept'",
        r#"exec db-0 -- psql "host=db password='QZX1 QZX2'""#,
        "kubectl exec db-0 -- psql postgres://db/shop?password=QZX1&user=kept",
        "kubectl set env sts/db URL=jdbc:postgresql://db/shop?user=kept&password=QZX1",
    ] {
        let text = archive(&run_of(json!({"steps": [{"do": step}]})), "saw kept", &[]);
        assert!(!text.contains("QZX") && text.contains("saw kept"), "{step}");
    }
}

#[test]
fn the_unused_values_of_a_chart_lose_their_passwords() {
    let mut run = run_of(json!({"steps": [{"do": "helm install db chart --set auth.password=another"}]}));
    let mut chart =
        file("chart", "values.yaml", "{image: postgres, auth: {password: QZX1}, admin: {password: postgres}}");
    chart.texts.insert("values-prod.yaml".into(), "{auth: {password: sesame}, url: 'db://ann:QZX2@db'}".into());
    chart.texts.insert("ci/test.yml".into(), "{auth: {password: sesame}, apiKey: QZX3}".into());
    run.inputs.files.push(chart);
    let text = archive(&run, "it has failed", &[]);
    assert!(!text.contains("QZX") && !text.contains("sesame") && text.contains("image: postgres"), "{text}");
    assert!(archive(&run, "it has failed", &["helm-values"]).contains("QZX1"));
}

#[test]
fn a_chart_is_packed_without_its_unused_files_and_its_private_keys_are_named() {
    let key = |line: &str| format!("-----BEGIN PRIVATE KEY-----\n{line}\n-----END PRIVATE KEY-----\n");
    let mut run = run_of(json!({"steps": [{"do": "helm install db chart"}]}));
    let mut chart = file("chart", "Chart.yaml", "name: db");
    let texts = [
        ("templates/all.yaml", r#"{{ .Files.Get "tls.key" }} {{ .Files.Get "my.cnf" }}"#.to_owned()),
        ("tls.key", key("QZX1abcdefgh")),
        ("my.cnf", "[client]\npassword=QZX2\nsocket=kept".to_owned()),
        ("values.yaml", json!({"pem": key("QZX3abcdefgh"), "conf": "[client]\npassword=QZX4"}).to_string()),
        ("notes.txt", "QZX5".to_owned()),
    ];
    chart.texts.extend(texts.map(|(path, text)| (path.to_owned(), text)));
    run.inputs.files.push(chart);
    let text = archive(&run, "saw QZX1abcdefgh QZX2", &[]);
    assert!(!text.contains("QZX") && text.contains("socket=kept") && text.contains("saw * *"), "{text}");
    for name in ["tls.key", "values.yaml"] {
        assert!(text.contains(&format!("chart/{name} has a private key, which has random letters")), "{text}");
    }
    assert!(archive(&run, "it has failed", &["private-key"]).contains("tls.key has a private key, which is packed"));
}

#[test]
fn a_password_of_a_configuration_file_renames_nothing() {
    let data = json!({"my.cnf": "[client]\npassword=mysql"});
    let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "mysql-settings"}, "data": data});
    assert!(archive(&run_of(json!({"apply": [map]})), "it has failed", &[]).contains("name: mysql-settings"));
}

#[test]
fn a_command_keeps_its_variables_and_the_plain_words_of_manifests() {
    let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "postgres"}});
    let step = "exec db-0 -- sh -c 'PGPASSWORD=postgres psql; export MYSQL_PWD=$root_word; DB_PASS=$WORD2 login'";
    let run = run_of(json!({"apply": [service], "steps": [{"do": step}]}));
    assert!(archive(&run, "saw postgres $root_word $WORD2", &[]).contains("saw postgres $root_word $WORD2"));
}

#[test]
fn a_name_stays_if_it_stands_openly_or_is_public() {
    let data = json!({"username": "postgres", "port": "5432", "VALKEY_USER": "default", "database": "orders", "word": "sesame"});
    let step = "exec db-0 -- login postgres 5432 sesame";
    let mut run = run_of(json!({"apply": [secret(&data)], "steps": [{"do": step}]}));
    let failure = "saw postgres 5432 default orders sesame";
    assert!(archive(&run, failure, &[]).contains("saw postgres 5432 default * *"));
    assert!(archive(&run, failure, &["database", "port"]).contains("saw postgres 5432 default orders *"));
    run.inputs.earlier_secrets.push(value("password-of-user", "postgres"));
    assert!(!archive(&run, failure, &["username"]).contains("postgres"));
}

#[test]
fn the_step_that_makes_a_secret_does_not_make_its_names_open() {
    let run = run_of(json!({"steps": [{"do": "create secret generic db --from-literal=user=keeper"}]}));
    assert!(!archive(&run, "saw keeper", &[]).contains("keeper"));
    assert!(archive(&run, "saw keeper", &["user"]).contains("saw keeper"));
}

#[test]
fn a_chart_keeps_its_names_and_its_plain_defaults() {
    let mut run = run_of(json!({"steps": [{"do": "helm install db chart --set auth.username=keeper,mode=strict"}]}));
    run.inputs.files.push(file("chart", "values.yaml", "{sync: everysec, apiKey: sesame}"));
    run.inputs.earlier_secrets.push(value("conf", "a keeper b strict c everysec d sesame"));
    let failure = "saw keeper strict everysec sesame";
    let text = archive(&run, failure, &[]);
    assert!(text.contains("saw keeper * everysec *") && text.contains("--public helm-values.mode"), "{text}");
    assert!(archive(&run, failure, &["helm-values.mode"]).contains("saw keeper strict everysec *"));
}

#[test]
fn the_time_for_a_history_does_not_grow_with_the_secrets() {
    let lines: Vec<String> = (0..2_000).map(|number| format!("{number}-line")).collect();
    let values = [value("release", &lines.concat().repeat(10)), value("conf", &lines.join("\n"))];
    let redaction = Redaction::new(&values.into(), &[]);
    // A search for one value after the other takes minutes.
    let mut total = Duration::ZERO;
    for _ in 0..10_000 {
        let (text, took) = time_limit::processor_time(|| redaction.text("an error with 1234-li…"));
        assert_eq!(text, "an error with ‹hidden›…");
        total += took;
        assert!(total < Duration::from_secs(30));
    }
}

#[test]
fn a_password_that_looks_like_a_number_is_hidden() {
    for run in runs_with("07654321") {
        assert!(!archive(&run, "saw 07654321", &[]).contains("7654321"), "{}", run.source.text);
    }
    let mut run = run_of(json!({"steps": [{"do": "helm install db chart -f values.yaml"}]}));
    run.inputs.files.push(file("values.yaml", "", "password: 07654321"));
    assert!(!archive(&run, "it has failed", &[]).contains("7654321"));
}
