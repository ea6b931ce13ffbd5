//! Long lists.

use super::*;
use futures_util::FutureExt;

#[test]
fn a_long_list_is_built_from_pieces_and_waits_for_a_turn() {
    let mut api = Api::new();
    let names: Vec<String> = (0..1_200).map(|number| format!("q{number:04}")).collect();
    for name in &names {
        api.must(&format!("PUT /queues/{name}"), json!({}));
    }
    let shown = |page: &Value| {
        page["items"].as_array().unwrap().iter().map(|item| item["name"].clone()).collect::<Value>()
    };
    let page = api.must("GET /queues?limit=1100&after=q0009", Value::Null);
    assert_eq!((shown(&page), &page["next"]), (json!(names[10..1_110]), &json!("q1109")));
    let page = api.must("GET /queues?limit=1000&after=q0199", Value::Null);
    assert_eq!((shown(&page), page.get("next")), (json!(names[200..]), None));

    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    let _runtime = runtime.enter();
    let turns: Vec<_> = std::iter::from_fn(|| api.info.answers.turn().now_or_never()).collect();
    assert_eq!(turns.len(), 4);
    for (path, waits) in
        [("queues", false), ("queues?limit=501", true), ("subscriptions", true), ("joins", true)]
    {
        let request = Request::get(format!("/api/v1/{path}")).body(Body::empty()).unwrap();
        assert!(api.router.clone().oneshot(request).now_or_never().is_none());
        assert_eq!(api.calls.try_recv().is_err(), waits, "{path}");
    }
}
