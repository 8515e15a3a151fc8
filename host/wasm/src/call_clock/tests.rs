//! The runtime has one thread, so blocking it is a pause of the whole process.

use super::*;
use std::io::Write as _;
use tokio::io::AsyncReadExt as _;
use tokio::task::JoinSet;

const TIMEOUT: Duration = Duration::from_millis(50);

#[allow(clippy::disallowed_methods, reason = "this is the fault under test")]
fn pause() {
    std::thread::sleep(2 * TIMEOUT);
}

async fn timed<F: Future>(call: F) -> Result<F::Output, TimedOut> {
    let watch = Arc::<IoWatch>::default();
    let mut tasks = JoinSet::new();
    tasks.spawn(Arc::clone(&watch).run());
    run(&watch, MAX_DELAY, pin!(async { timeout(TIMEOUT, call).await })).await.unwrap()
}

/// Reads three responses, each of which arrives at the start of a pause.
async fn read_across_pauses() {
    let (near, far) = std::os::unix::net::UnixStream::pair().unwrap();
    near.set_nonblocking(true).unwrap();
    let mut near = tokio::net::UnixStream::from_std(near).unwrap();
    let mut tasks = JoinSet::new();
    for _ in 0..3 {
        (&far).write_all(b"x").unwrap();
        tasks.spawn(async { pause() });
        assert_eq!(near.read(&mut [0; 8]).await.unwrap(), 1);
    }
}

#[tokio::test]
async fn pitfall_11_a_pause_is_charged_to_neither_the_target_nor_the_guest() {
    let measured = timed(async {
        let started = guest_now();
        pause();
        read_across_pauses().await;
        let mut tasks = JoinSet::new();
        tasks.spawn(track(read_across_pauses()));
        drop(tasks.join_next().await.unwrap().unwrap());
        guest_now() - started
    });
    assert!(measured.await.unwrap() < 2 * TIMEOUT);
}

#[tokio::test]
async fn a_silent_target_times_out_although_the_process_hardly_runs() {
    let mut tasks = JoinSet::<()>::new();
    tasks.spawn(async {
        loop {
            pause();
            tokio::task::yield_now().await;
        }
    });
    assert_eq!(timed(std::future::pending::<()>()).await, Err(TimedOut));
}

#[tokio::test]
async fn waits_add_up_unless_they_are_refunded() {
    for (is_refunded, expected) in [(false, Err(TimedOut)), (true, Ok(()))] {
        let waits = timed(async {
            for _ in 0..4 {
                let started = now();
                sleep_until(started + TIMEOUT / 2).await;
                if is_refunded {
                    refund(started);
                }
            }
        });
        assert_eq!(waits.await, expected);
    }
}

#[tokio::test]
async fn a_call_that_the_node_holds_up_ends_at_the_cap_without_a_timeout() {
    let call = pin!(async {
        let _hold = hold();
        timeout(TIMEOUT / 10, std::future::pending::<()>()).await
    });
    assert_eq!(run(&Arc::default(), TIMEOUT, call).await, None);
}
