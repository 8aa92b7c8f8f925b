use smol::LocalExecutor;

use super::*;
use crate::api::in_turns;

#[test]
fn tasks_run_although_the_loop_always_has_an_input() {
    let executor = LocalExecutor::new();
    let client = executor.spawn(async {});
    smol::block_on(in_turns(&executor, async {
        let mut turn = Turn::default();
        for _ in 0..3 {
            turn.yield_if_over().await;
            let began = Instant::now();
            while began.elapsed() < LENGTH {}
        }
        assert!(client.is_finished());
    }));
}
