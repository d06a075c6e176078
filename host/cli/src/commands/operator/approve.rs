//! `approve`: signs a request for a compensation, a payout or a change of settings.

use std::path::PathBuf;

use api::payload::ChangeApprovalPayload;
use api::problem::Code;
use api::view::ApproversView;
use clap::Args;
use commands::failure::Failure;
use commands::options::confirm::ConfirmOptions;
use commands::options::connection::ConnectionOptions;
use commands::signed::{SignOptions, change_request_text};
use commands::text::field;

use super::approvers::ROUTE;

/// Approve a compensation, a payout or a setting with an approver's key
///
/// If the list of approvers requires it, the cluster refuses such a change, and names a request. This command shows the
/// request and signs its words. With enough approvals, the operator repeats the change, which then passes once.
///
/// This command needs no token, unless reads are private. `pingward policy approvers` lists the requests.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward approve 4711                         only show it
  pingward approve 4711 --key alice.key
  pingward approve 4711 --sign-only request.json")]
pub struct ApproveChange {
    /// The number of the request
    request: u64,
    /// An approver's key file; repeat it for several
    #[arg(long, value_name = "FILE")]
    key: Vec<PathBuf>,
    #[command(flatten)]
    confirm: ConfirmOptions,
    #[command(flatten)]
    sign: SignOptions,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl ApproveChange {
    pub async fn run(self) -> Result<(), Failure> {
        let Self { request: number, key, confirm, sign, connection } = self;
        if sign.is_offline() {
            let hint = "leave out --cluster; `pingward sign` then signs the file without a connection";
            return Err(Failure::usage("the words of a request come from the cluster", hint));
        }
        let signers = key.iter().map(|key| sign.signer(key)).collect::<Result<Vec<_>, _>>()?;
        let (api, output) = (connection.api()?, connection.output);
        let ApproversView { requests, .. } = api.read(ROUTE).await?;
        let open = requests.into_iter().find(|open| open.number == number).ok_or_else(|| {
            let message = format!("there is no request {number}: its change was made, or it has ended");
            Failure::new(message, "`pingward policy approvers` lists the open ones").with_code(Code::UnknownRequest)
        })?;
        if signers.is_empty() && !sign.is_sign_only() {
            let details: String = open.change.iter().skip(1).map(|line| format!("{}\n", field(line))).collect();
            return output.print(&api::view::to_json(&open), |_| format!("{}\n{details}", change_request_text(&open)));
        }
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
