//! The row of a ScaledJob in the overview.

use super::*;

#[tokio::test]
async fn the_row_has_the_numbers_of_the_leader_or_else_the_status() {
    let mut test = Test::new(json!({"maxReplicaCount": 2}));
    test.object["status"] = json!({"conditions": [{"type": "Active", "status": "True"}]});
    let (context, key) = (&test.context, ObjectKey::new("shop", "work"));
    let (mut runner, watched) = test.runner();
    let objects = [(key.clone(), watched.borrow().clone())].into();
    let row = || {
        let row = context.rows.catalog.job(&key).unwrap().row;
        format!("{:?} {}", row.health, row.sentence)
    };
    context.rows.set_objects(context, &objects);
    assert_eq!(row(), "Healthy Starts up to 2 Jobs: a trigger is active.");

    Box::pin(runner.step()).await;
    assert_eq!(
        row(),
        "Warning Starts 2 Jobs: a queue of 3 needs 3, but the maximum is 2."
    );

    test.server.handle(Method::GET, JOBS, |_| {
        (403, vec![], status(403, "Forbidden", "forbidden"))
    });
    test.clock.advance(Duration::from_secs(60));
    Box::pin(runner.step()).await;
    assert!(row().starts_with("Failing Cannot run Jobs"), "{}", row());

    drop(runner);
    context.auth.cache.set_keda_presence(KedaPresence::Running {
        namespace: "keda".into(),
    });
    context.rows.set_objects(context, &objects);
    assert_eq!(
        row(),
        "Healthy KEDA starts up to 2 Jobs: a trigger is active."
    );

    context.rows.set_objects(context, &[].into());
    assert_eq!(context.rows.catalog.job(&key), None);
}
