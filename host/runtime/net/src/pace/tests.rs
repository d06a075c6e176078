use std::future::pending;

use futures_util::FutureExt as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy, duplex, sink};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::sleep;

use super::*;

const KIB: usize = 1 << 10;
const IDLE: Duration = Duration::from_secs(30);
/// With a KiB at this interval, a line has 256 kbit/s.
const SLOW_LINE: Duration = Duration::from_millis(32);

fn window(kib: usize) -> Window {
    Window::nearest(kib * KIB)
}

fn kib(window: Option<Window>) -> Option<usize> {
    window.map(|window| window.bytes() / KIB)
}

/// A meter with consecutive samples of these sizes, and the end of the last one.
fn meter(samples_kib: &[usize]) -> (Meter, Instant) {
    let mut meter = Meter::default();
    let mut now = Instant::now();
    for kib in samples_kib {
        meter.count(now, kib * KIB, 0);
        now += SAMPLE_TIME;
    }
    (meter, now)
}

/// A download that receives `bytes` at each `interval`.
fn download(window: Window, bytes: usize, interval: Duration) -> Download {
    let (near, mut far) = duplex(bytes);
    let (mut near, download) = Download::measure(near, window);

    tokio::spawn(async move { copy(&mut near, &mut sink()).await });
    tokio::spawn(async move {
        while far.write_all(&vec![0; bytes]).await.is_ok() {
            sleep(interval).await;
        }
    });
    download
}

/// A connection on loopback whose second end has a small receive buffer.
async fn connection() -> (TcpStream, TcpStream) {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_recv_buffer_size(4 << 10).unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let listener = socket.listen(1).unwrap();
    let near = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    near.set_nodelay(true).unwrap();
    near.writable().await.unwrap();
    (near, listener.accept().await.unwrap().0)
}

#[test]
fn a_window_grows_to_what_the_line_carried_if_that_is_half_as_much_again() {
    assert_eq!([11, 12, 5_000].map(|carried| kib(window(8).grown(carried * KIB))), [None, Some(12), Some(1_024)]);
    assert_eq!(window(700).grown(usize::MAX), None);
}

#[test]
fn a_window_shrinks_to_a_peak_below_a_third_of_it() {
    assert_eq!([30, 29, 1].map(|peak| kib(window(90).shrunk(peak * KIB))), [None, Some(29), Some(8)]);
    assert_eq!(Window::SMALLEST.shrunk(0), None);
}

#[test]
fn only_steady_traffic_shrinks_a_window() {
    let smaller = |samples: &[usize]| {
        let (meter, now) = meter(samples);
        kib(meter.smaller_window(Window::LARGEST, now))
    };

    assert_eq!(smaller(&[10, 12, 10, 10, 10]), Some(12));
    assert_eq!(smaller(&[10, 10, 10, 10]), None);
    assert_eq!(smaller(&[10, 10, 10, 0, 10, 10]), None);
    assert_eq!(smaller(&[900, 10, 10, 10, 10, 10]), None);
    assert_eq!(smaller(&[900, 10, 10, 10, 10, 10, 10]), Some(10));

    let (mut meter, now) = meter(&[10; 5]);
    meter.count(now + PAUSE, 10 * KIB, 0);
    assert_eq!(meter.smaller_window(Window::LARGEST, now + 2 * PAUSE), None);
}

#[test]
fn a_running_sample_counts_only_on_a_fast_line_and_buffered_bytes_never_count() {
    let mut meter = Meter::default();
    let now = Instant::now();
    meter.count(now, 70 * KIB, 10 * KIB);
    assert_eq!(meter.larger_window(window(8), now), None);
    assert_eq!(kib(meter.larger_window(window(8), now + SAMPLE_TIME)), Some(60));

    meter.count(now, 964 * KIB, 0);
    assert_eq!(meter.larger_window(window(8), now), Some(Window::LARGEST));
}

#[tokio::test(start_paused = true)]
async fn a_message_may_take_long_while_bytes_arrive() {
    let mut download = download(window(12), KIB, SLOW_LINE);
    assert_eq!(download.receive(IDLE, sleep(3 * IDLE)).await, Ok(()));
    assert_eq!(download.larger_window(), None);
}

#[tokio::test(start_paused = true)]
async fn keep_alives_are_no_progress() {
    let start = Instant::now();
    let mut download = download(Window::LARGEST, 78, Duration::from_secs(20));
    assert_eq!(download.receive(IDLE, pending::<()>()).await, Err(Interruption::Idle));
    assert_eq!(start.elapsed(), IDLE);
}

#[tokio::test(start_paused = true)]
async fn a_slow_line_shrinks_the_window_whatever_the_size_of_its_messages() {
    for message_time in [SLOW_LINE, IDLE] {
        let start = Instant::now();
        let mut download = download(Window::LARGEST, KIB, SLOW_LINE);
        let mut received = Ok(());
        while received.is_ok() && start.elapsed() < Duration::from_secs(3) {
            received = download.receive(IDLE, sleep(message_time)).await;
        }
        assert_eq!(received, Err(Interruption::Resize(Window { has_shrunk: true, ..window(13) })));
    }
}

#[tokio::test(start_paused = true)]
async fn a_long_message_restarts_with_a_larger_window_unless_the_window_has_shrunk() {
    let round_trip = Duration::from_millis(110);
    let mut fresh = download(window(8), 8 * KIB, round_trip);
    assert_eq!(fresh.receive(IDLE, sleep(IDLE)).await, Err(Interruption::Resize(window(32))));
    let mut shrunk = download(Window { has_shrunk: true, ..window(8) }, 8 * KIB, round_trip);
    assert_eq!(shrunk.receive(IDLE, sleep(IDLE)).await, Ok(()));
    assert_eq!(shrunk.larger_window(), Some(window(32)));
}

#[tokio::test(start_paused = true)]
async fn an_unpaced_download_asks_for_no_other_window() {
    for window in [Window::SMALLEST, Window::LARGEST] {
        let mut download = download(window, 4 * KIB, SLOW_LINE).unpaced();
        assert_eq!(download.receive(IDLE, sleep(IDLE)).await, Ok(()));
        assert_eq!(download.larger_window(), None);
    }
}

#[tokio::test]
async fn an_upload_stops_at_its_window_while_the_peer_acknowledges_nothing() {
    let (near, _far) = connection().await;
    let (mut near, upload) = Upload::limit(near);

    let mut accepted = 0;
    while let Some(written) = near.write(&vec![0; 64 * KIB]).now_or_never() {
        accepted += written.unwrap();
    }

    // The peer's receive buffer takes up to 8 KiB.
    assert!((8 * KIB..=20 * KIB).contains(&accepted), "{accepted} bytes");
    assert_eq!(upload.window(), Window::SMALLEST);
}

#[tokio::test]
async fn an_upload_delivers_its_bytes_in_order() {
    let (near, mut far) = connection().await;
    let (mut near, _upload) = Upload::limit(near);
    let sent = (0..=250).cycle().take(100 * KIB).collect::<Vec<u8>>();
    let mut received = vec![0; 100 * KIB];
    tokio::try_join!(near.write_all(&sent), far.read_exact(&mut received)).unwrap();
    assert!(received == sent);
}

#[tokio::test]
async fn the_timeout_of_an_answer_starts_at_the_last_write() {
    let (near, _far) = connection().await;
    let (mut near, upload) = Upload::limit(near);
    tokio::time::pause();

    let start = Instant::now();
    let request = async {
        for _ in 0..4 {
            sleep(IDLE / 2).await;
            near.write_all(b"part").await.unwrap();
        }
        pending::<()>().await;
    };

    assert_eq!(upload.answer(IDLE, request).await, None);
    assert_eq!(start.elapsed().as_secs(), 3 * IDLE.as_secs());
}
