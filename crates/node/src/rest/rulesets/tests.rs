//! Tests of the rule set routes, called as web clients call them.

use serde_json::{Value, json};

use crate::rest::tests::RestTestNode;

async fn data(node: &RestTestNode, path: &str) -> Value {
    let response = node.get(&format!("/api/v1/rulesets{path}")).await;
    assert_eq!(response.status.as_u16(), 200, "{}", response.text());
    assert_eq!(response.json()["success"], true);
    response.json()["data"].clone()
}

#[tokio::test]
async fn rule_sets_are_listed_in_client_format() {
    let node = RestTestNode::start().await;
    let window = json!({"initialRange": 100, "rangeExpansionPerSecond": 15,
        "maxEloDifference": 400, "maxWaitTime": 180});
    let mut competitive = json!({
        "id": "competitive_ruleset", "name": "竞技规则集", "version": "1.0.0", "author": "ServerV2",
        "description": "适合排位对战：六只不同种类的满级精灵，按积分匹配。",
        "tags": ["competitive", "strict", "tournament"], "enabled": true, "ruleCount": 8,
        "matchingConfig": {"strategy": "elo", "eloConfig": window}, "eloConfig": window,
    });
    let all = data(&node, "").await;
    assert_eq!(all.as_array().unwrap().len(), 2);
    assert_eq!(
        (&all[0]["id"], &all[0]["ruleCount"]),
        (&json!("casual_standard_ruleset"), &json!(6))
    );
    assert_eq!(all[0]["matchingConfig"], json!({"strategy": "fifo"}));
    assert_eq!(all[1], competitive);
    assert_eq!(data(&node, "/elo-enabled").await, json!([competitive]));

    let one = data(&node, "/competitive_ruleset").await;
    competitive["isEloEnabled"] = json!(true);
    competitive["rules"] = one["rules"].clone();
    assert_eq!((&one, one["rules"].as_array().unwrap().len()), (&competitive, 8));
    for unknown in ["nothing", "standard", "%E8%B5%9B", "..%2F"] {
        let response = node.get(&format!("/api/v1/rulesets/{unknown}")).await;
        let actual = (response.status.as_u16(), response.json());
        assert_eq!(actual, (404, json!({"error": "Rule set not found"})), "{unknown}");
    }
}

#[tokio::test]
async fn pack_without_ratings_lists_no_rated_rule_sets() {
    let pack = tempfile::tempdir().unwrap();
    for (file, text) in [
        ("pack.json", include_str!("../../../../battle/src/arcadia/packs/starter/pack.json")),
        ("species.yaml", include_str!("../../../../battle/src/arcadia/packs/starter/species.yaml")),
        ("skills.yaml", include_str!("../../../../battle/src/arcadia/packs/starter/skills.yaml")),
        (
            "elements.yaml",
            include_str!("../../../../battle/src/arcadia/packs/starter/elements.yaml"),
        ),
        ("rulesets/ladder.toml", "id = \"competitive_ruleset\"\nrating = \"none\""),
    ] {
        let path = pack.path().join(file);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }
    let node = RestTestNode::with(&[("PACKS_DIR", pack.path().to_str().unwrap())]).await;
    assert_eq!(data(&node, "/elo-enabled").await, json!([]));
    assert_eq!(data(&node, "/competitive_ruleset").await["name"], "competitive_ruleset");
}
