//! `approve`: signs a request for a compensation, a payout or a change of settings.

use std::path::PathBuf;

use api::approvals::ChangeRequestDetail;
use api::json::to_json;
use api::op;
use api::payload::ChangeApprovalPayload;
use api::problem::Code;
use clap::Args;
use commands::access::signed::{SignOptions, change_request_text};
use commands::client::ApiClient;
use commands::failure::Failure;
use commands::options::confirm::ConfirmOptions;
use commands::options::connection::ConnectionOptions;
use commands::text::field;
use kernel::rules::approvals::words::rows_line;

use crate::points::payout::close::preview_text;
use crate::points::payout::rows::preview_digest;

/// Approve a compensation, a payout or a setting with an approver's key
///
/// If the list of approvers requires it, the cluster refuses such a change, and names a request. This command shows the
/// request, with every row of a payout, and signs its words. With enough approvals, the operator repeats the change, which then passes once.
///
/// This command needs no token. `pingward policy approvers` lists the requests.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward approve 4711 --key alice.key --dry-run       only show it
  pingward approve 4711 --key alice.key
  pingward approve 4711 --sign-only request.json")]
pub struct ApproveChange {
    /// The number of the request
    request: u64,
    /// An approver's key file; repeat it for several
    #[arg(long, value_name = "FILE")]
    key: Vec<PathBuf>,
    /// Only show the request, and read it with the key if the network is private
    #[arg(long, conflicts_with = "sign_only")]
    dry_run: bool,
    #[command(flatten)]
    confirm: ConfirmOptions,
    #[command(flatten)]
    sign: SignOptions,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl ApproveChange {
    pub async fn run(self) -> Result<(), Failure> {
        let Self { request: number, key, dry_run, confirm, sign, connection } = self;
        if sign.is_offline() {
            let hint = "leave out --cluster; `pingward sign` then signs the file without a connection";
            return Err(Failure::usage("the words of a request come from the cluster", hint));
        }

        let signers = key.iter().map(|key| sign.signer(key)).collect::<Result<Vec<_>, _>>()?;
        let mut api = connection.api()?;
        let output = connection.output;
        if let Some(signer) = signers.first() {
            api = api.reading_as(signer);
        }

        let detail = read_request(&api, number).await?;
        let open = &detail.request;
        let rows = rows_text(&detail)?;
        if dry_run || signers.is_empty() && !sign.is_sign_only() {
            let details: String = open.change.iter().skip(1).map(|line| format!("{}\n", field(line))).collect();
            return output.print(&to_json(&detail), |_| format!("{}\n{details}{rows}", change_request_text(open)));
        }

        if let Some(cause) = &open.void {
            let message = format!("request {number} is void, because {}", field(cause));
            return Err(Failure::new(message, "the operator repeats the change, which opens a new request"));
        }

        confirm.preview(output, rows.trim_start())?;
        let signing = sign.context(&api).await?;
        // The approver reads and signs the same words, so a super cannot show one change and get another approved.
        let payload = |expires_ms| ChangeApprovalPayload {
            cluster: signing.cluster.to_string(),
            expires_ms,
            request: number,
            change: open.change.clone(),
        };

        // A file is shown when it is written, and nothing is approved until somebody submits it.
        if !sign.is_sign_only() {
            confirm.preview(output, &sign.prepare(&signing, &[], payload)?.text())?;
            confirm.ask(&format!("Approve request {number}? This cannot be taken back."))?;
        }

        match sign.send(&api, &signing, &signers, output, payload).await? {
            Some(answer) => output.show(&answer, change_request_text),
            None => Ok(()),
        }
    }
}

async fn read_request(api: &ApiClient, number: u64) -> Result<ChangeRequestDetail, Failure> {
    match api.read(op::ChangeRequest(number)).await {
        Err(failure) if failure.has_code(Code::UnknownRequest) => {
            let message = format!("there is no request {number}: its change was made, or it has ended");
            Err(Failure::new(message, "`pingward policy approvers` lists the open ones")
                .with_code(Code::UnknownRequest))
        }
        answer => answer,
    }
}

/// The rows of a payout, if the words that are signed cover exactly these.
fn rows_text(detail: &ChangeRequestDetail) -> Result<String, Failure> {
    let Some(preview) = &detail.payout else { return Ok(String::new()) };
    let line = preview_digest(preview).map(rows_line);
    if line.is_none_or(|line| !detail.request.change.contains(&line)) {
        let hint = "do not approve it; ask another super, and run `pingward audit` on this one";
        return Err(Failure::new("the rows that this super shows do not have the digest in the request", hint));
    }
    Ok(format!("\n{}\n", preview_text(preview, usize::MAX)))
}
