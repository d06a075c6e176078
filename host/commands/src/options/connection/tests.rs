//! Which address and which token each combination of options and variables selects.

use clap::Parser;
use tempfile::TempDir;

use super::*;
use crate::client::DEFAULT_URL;

#[derive(Parser)]
struct Line {
    #[command(flatten)]
    connection: ConnectionOptions,
}

/// A folder with the configs and tokens of a super and a follower, and the variables of a process in it.
struct Machine {
    folder: TempDir,
    env: Environment,
}

impl Machine {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        for (role, port) in [("super", 7_080), ("follower", 7_081)] {
            let supers = if role == "follower" { "[cluster]\nsupers = [\"127.0.0.1:7001\"]\n" } else { "" };
            let text = format!(
                "[node]\nrole = \"{role}\"\ndata_dir = \"{role}\"\n[listen]\nrest = \"127.0.0.1:{port}\"\n{supers}"
            );
            std::fs::write(folder.path().join(format!("{role}.toml")), text).unwrap();
            std::fs::create_dir(folder.path().join(role)).unwrap();
            std::fs::write(folder.path().join(role).join("admin.token"), format!("{role}-token\n")).unwrap();
        }
        std::fs::write(folder.path().join("alice"), " alice-token\n").unwrap();

        let env = Environment { default_config: folder.path().join("node.toml"), ..Environment::default() };
        Self { folder, env }
    }

    /// In `line` and in the address, `@` stands for the folder.
    fn choose(&self, line: &str, peer: Peer, rights: Rights) -> Result<(String, Option<Token>), Failure> {
        let folder = format!("{}/", self.folder.path().display());
        let words = line.split_whitespace().map(|word| word.replace('@', &folder));
        let options = Line::parse_from(std::iter::once("test".to_owned()).chain(words)).connection;
        let api = options.choose(options.api.first().map(String::as_str), peer, rights, &self.env)?;
        Ok((api.address().replace(&folder, "@"), api.token().cloned()))
    }

    fn read(&self, line: &str) -> (String, Option<Token>) {
        self.choose(line, Peer::Super, Rights::Optional).unwrap()
    }

    fn change(&self, line: &str) -> Result<(String, Option<Token>), Failure> {
        self.choose(line, Peer::Super, Rights::Required)
    }
}

fn always(url: &str, token: &str) -> (String, Option<Token>) {
    (url.into(), Some(Token::Always(token.into())))
}

#[test]
fn an_address_without_a_token_asks_for_the_token() {
    let failure = Machine::new().change("--api 127.0.0.1:1").unwrap_err();
    assert_eq!(failure.message, "this command needs an operator's token, and there is none");
}

#[test]
fn options_rank_above_variables_and_variables_above_the_default() {
    let mut machine = Machine::new();
    assert_eq!(machine.read(""), (DEFAULT_URL.into(), None));
    machine.env.api = Some("127.0.0.1:1".into());
    assert_eq!(machine.read("").0, "http://127.0.0.1:1");
    assert_eq!(machine.read("--config @super.toml"), ("@super/admin.sock".into(), None));
    assert_eq!(machine.read("--config @super.toml --api 127.0.0.1:2").0, "http://127.0.0.1:2");
}

#[test]
fn a_change_sends_the_variables_token_to_the_variables_address() {
    let mut machine = Machine::new();
    assert!(machine.change("").unwrap_err().hint.unwrap().contains("--token-file"));
    (machine.env.api, machine.env.token) = (Some("127.0.0.1:1".into()), Some("secret".into()));
    assert_eq!(machine.change("").unwrap(), always("http://127.0.0.1:1", "secret"));
    assert_eq!(machine.change("--token-file @alice").unwrap(), always("http://127.0.0.1:1", "alice-token"));
    assert_eq!(machine.change("--config @super.toml").unwrap(), always("http://127.0.0.1:7080", "secret"));
}

#[test]
fn every_command_asks_the_node_of_the_current_folder_unless_an_address_is_given() {
    let mut machine = Machine::new();
    machine.env.default_config = machine.folder.path().join("super.toml");
    let socket = ("@super/admin.sock".to_owned(), None);
    assert_eq!([machine.read(""), machine.change("").unwrap()], [socket.clone(), socket]);
    assert_eq!(machine.change("--token-file @alice").unwrap(), always("http://127.0.0.1:7080", "alice-token"));
    assert_eq!(machine.read("--api 127.0.0.1:2"), ("http://127.0.0.1:2".into(), None));
    machine.env.api = Some("127.0.0.1:1".into());
    assert_eq!(machine.read("").0, "http://127.0.0.1:1");
}

#[test]
fn a_supers_token_goes_only_to_that_super() {
    let mut machine = Machine::new();
    let file = machine.folder.path().join("super.toml");
    let config = std::fs::read_to_string(&file).unwrap() + "[rest]\npublic_url = \"https://ward.example.org\"\n";
    std::fs::write(&file, config).unwrap();
    machine.env.default_config = file;

    for config in ["", "--config @super.toml"] {
        for own in ["http://127.0.0.1:7080", "https://ward.example.org"] {
            assert_eq!(machine.change(&format!("{config} --api {own}")).unwrap(), always(own, "super-token"));
        }
        for other in ["127.0.0.1:2", "127.0.0.2:7080", "http://ward.example.org"] {
            let line = format!("{config} --api {other}");
            assert_eq!(machine.read(&line).1, None, "{line}");
            assert!(machine.change(&line).unwrap_err().hint.unwrap().contains("--token-file"), "{line}");
        }
    }

    let named = machine.change("--api 127.0.0.1:2 --token-file @super/admin.token").unwrap();
    assert_eq!(named, always("http://127.0.0.1:2", "super-token"));
}

#[test]
fn a_read_sends_the_variables_token_unasked_only_where_it_belongs() {
    let mut machine = Machine::new();
    machine.env.token = Some("secret".into());
    let unasked = Some(Token::UnlessRefused("secret".into()));
    let on_request = Some(Token::OnRequest("secret".into()));

    assert_eq!(machine.read("--api 127.0.0.1:2").1, unasked);
    assert_eq!(machine.choose("--api 127.0.0.1:2", Peer::Node, Rights::Optional).unwrap().1, on_request);

    machine.env.api = Some("http://127.0.0.1:1/".into());
    assert_eq!([machine.read("").1, machine.read("--api 127.0.0.1:1").1], [unasked.clone(), unasked]);
    assert_eq!(machine.read("--api 127.0.0.1:2").1, on_request);
}

#[test]
fn a_followers_token_goes_only_to_that_follower() {
    let machine = Machine::new();
    assert!(machine.change("--config @follower.toml").unwrap_err().message.starts_with("only an operator"));
    for api in ["--api 127.0.0.1:7080", "--api 127.0.0.2:7081", "--api ward.example.org:7081"] {
        let line = format!("--config @follower.toml {api}");
        assert_eq!(machine.read(&line).1, None, "{api}");
        assert!(machine.change(&line).unwrap_err().message.contains("config of a follower"), "{api}");
    }

    let own = |line: &str| machine.choose(line, Peer::Node, Rights::Required).unwrap();
    assert_eq!(own("--config @follower.toml --api localhost:7081"), always("http://localhost:7081", "follower-token"));
    assert_eq!(own("--config @follower.toml"), ("@follower/admin.sock".into(), None));
}

#[test]
fn a_suggested_command_repeats_the_options_for_a_shell() {
    let options = Line::parse_from(["test", "--api", "a:1", "--config", "my node's/node.toml"]).connection;
    assert_eq!(options.as_typed(), r" --config 'my node'\''s/node.toml' --api a:1");
}

#[test]
fn the_password_of_a_proxy_goes_only_to_its_address_and_into_no_output() {
    let url = "https://ann:secret@ward.example.org";
    let env = Environment { api: Some(url.into()), ..Environment::default() };
    assert!(env.client("https://ward.example.org/").unwrap().has_proxy_password());
    for other in ["http://ward.example.org", "https://other.example.org"] {
        assert!(!env.client(other).unwrap().has_proxy_password(), "{other}");
    }
    assert!(!Line::parse_from(["test", "--api", url]).connection.as_typed().contains("secret"));
}
