//! Connects the client of the commands to a test, which sees each request before the rig answers it.

use commands::client::ApiClient;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;

use crate::rig::Answer;

/// Runs `client`. `answer` gets the path and query of each of its reads.
pub async fn with_client<T>(
    mut answer: impl AsyncFnMut(String) -> Answer,
    client: impl AsyncFnOnce(ApiClient) -> T,
) -> T {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let api = ApiClient::url(&listener.local_addr().unwrap().to_string()).unwrap();

    let serve = Box::pin(async {
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut lines = BufReader::new(&mut stream).lines();
            let request = lines.next_line().await.unwrap().unwrap();
            while lines.next_line().await.unwrap().is_some_and(|header| !header.is_empty()) {}

            let Answer { status, text, .. } = answer(request.split(' ').nth(1).unwrap().to_owned()).await;
            let head = format!("HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: {}", text.len());
            stream.write_all(format!("{head}\r\n\r\n{text}").as_bytes()).await.unwrap();
        }
    });

    tokio::select! {
        result = Box::pin(client(api)) => result,
        () = serve => unreachable!("the server never ends"),
    }
}
