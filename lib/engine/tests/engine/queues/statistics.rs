//! Sources that renew their statistics less often than they are polled.

use super::model::{Kind, Model};

#[test]
fn rates_are_measured_from_one_renewal_to_the_next() {
    for times in [(5, 1), (5, 2), (5, 4), (15, 2)] {
        let mut model = Model::new(Kind::Shared, 1);
        model.statistics.interval = std::time::Duration::from_secs(times.0);
        model.polling_seconds = times.1;
        (model.spec.min_replicas, model.seconds_per_message) = (1, 0.01);
        model.state_time();
        model.scale(30, 0.0);
        model.run(179, 850.0);
        let queue = model.explanation();
        for rate in [queue.arrival_rate, queue.recent_arrival_rate] {
            assert!((700.0..1_000.0).contains(&rate), "{times:?}: {queue:?}");
        }

        // A new leader does not know how old the first statistics are.
        model.forget_results();
        model.fail_over();
        model.run(120, 850.0);
        model.assert_at_most(15);
        assert!(model.range().0 >= 9, "{times:?}: {:?}", model.range());

        model.run(240, 1e-9);
        assert_eq!(model.replicas.last(), Some(&1), "{times:?}");
    }
}
