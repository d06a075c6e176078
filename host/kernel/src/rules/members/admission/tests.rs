use super::*;
use crate::model::access::OperatorRole;
use crate::model::access::signed::tests::id;
use crate::model::checks::Endpoint;
use crate::model::members::{Hello, HelloRejection};
use crate::transcripts::world::{SimulatedRound, World, node};
use crate::{Command, FeatureLevel, Ip, Operation, SettingChange};

const HOUR_MS: u64 = 3_600_000;

fn refused(error: AdmissionError) -> Result<Reply, Rejection> {
    Err(Rejection::Admission(error))
}

impl World {
    fn closed(members: &[u8]) -> Self {
        let mut world = Self::with_keys(members);
        let change = SettingChange { key: "cluster.admission".into(), value: "invited".into() };
        world.operate("", Operation::ChangeSettings(vec![change])).reply.unwrap();
        world
    }

    fn invite(&mut self, secret: &str, uses: u32, terms: Terms) -> Result<Reply, Rejection> {
        self.operate("", Operation::Invite { digest: Digest::of(secret.as_bytes()), valid_ms: HOUR_MS, uses, terms })
            .reply
    }

    fn join_with(&mut self, number: u8, secret: &str) -> Result<Reply, Rejection> {
        let invitation = Some(Digest::of(secret.as_bytes()));
        self.apply(Command::Join(Join { node: id(number), invitation, ..self.join("n") })).reply
    }
}

#[test]
fn closing_keeps_the_members_and_refuses_strangers_at_once() {
    let mut world = World::closed(&[1]);
    let join = Join { node: id(2), ..world.join("n") };
    let hello = Hello {
        source_port: join.port,
        join,
        cluster: "lab".into(),
        port_taken: false,
        busy_ms: None,
        advertises_loopback: true,
    };
    assert_eq!(world.state.check_hello(&hello), Err(HelloRejection::NotAdmitted(AdmissionError::NotInvited)));
    assert_eq!(world.join_key(2), refused(AdmissionError::NotInvited));
    world.operate("", Operation::Ban { node: id(1), rounds: 1 }).reply.unwrap();
    (0..3).for_each(|_| drop(world.settle(&SimulatedRound::default())));
    world.join_with(1, "an old invitation").unwrap();
}

#[test]
fn a_new_cluster_admits_a_follower_from_another_machine_only_with_an_invitation() {
    let mut world = World::create(Settings::of_new_cluster(), &[]);
    world.invite("one", 1, Terms::default()).unwrap();
    let mut join = |number, ip: &str, secret: Option<&str>| {
        let ip = ip.parse::<core::net::IpAddr>().unwrap().into();
        let invitation = secret.map(|secret| Digest::of(secret.as_bytes()));
        world.apply(Command::Join(Join { node: id(number), ip, invitation, ..world.join("n") })).reply.err()
    };

    for (number, ip) in (1..).zip(["127.0.0.1", "127.8.9.10", "::1", "::ffff:127.0.0.1"]) {
        assert_eq!(join(number, ip, None), None, "{ip}");
    }
    for ip in ["10.0.0.2", "192.0.2.1", "fd00::2", "::ffff:10.0.0.2"] {
        assert_eq!(join(9, ip, None), Some(Rejection::Admission(AdmissionError::NotInvited)), "{ip}");
    }
    assert_eq!(join(9, "10.0.0.2", Some("one")), None);
    assert!(world.state.may_read_records(&id(9)) && !world.state.may_read_records(&id(10)));
    assert!(world.state.may_read_records(&world.state.group.seats[0].holder.node), "a super fetches them for backups");
}

#[test]
fn invited_refuses_loopback_too() {
    let mut world = World::closed(&[]);
    let join = Join { node: id(2), ip: Ip::V4([127, 0, 0, 1]), ..world.join("n") };
    assert_eq!(world.apply(Command::Join(join)).reply, refused(AdmissionError::NotInvited));
}

/// A super of the previous release has refused the word, and its history must replay.
#[test]
fn local_needs_its_feature_even_with_one_super() {
    let local =
        Operation::ChangeSettings(vec![SettingChange { key: "cluster.admission".into(), value: "local".into() }]);
    let mut world = World::at_level(Feature::LastBans.level(), Settings::default(), &[]);
    assert!(matches!(world.operate("", local.clone()).reply, Err(Rejection::Setting { .. })));

    world.apply(Command::RaiseLevel(crate::RaiseLevel { level: FeatureLevel::NEWEST, now_ms: world.now_ms }));
    assert!(!world.state.is_closed() && !world.state.hides_payout_addresses(), "an upgrade changes neither setting");
    world.operate("", local).reply.unwrap();
    assert_eq!(world.state.admission_mode(), AdmissionMode::Local);
}

#[test]
fn an_invitation_admits_its_number_of_keys_with_its_terms_until_it_ends() {
    let mut world = World::closed(&[1]);
    world.invite("two", 2, Terms { class: 3, owner: Some(id(50)), endpoint: None }).unwrap();
    for number in [1, 2, 2, 3] {
        world.join_with(number, "two").unwrap();
    }
    let terms = |number| (world.state.members[&id(number)].profile.class, world.state.members[&id(number)].owner_key());
    assert_eq!([1, 2, 3].map(terms), [(0, None), (3, Some(id(50))), (3, Some(id(50)))]);
    assert_eq!(world.join_with(4, "two"), refused(AdmissionError::UsedInvitation));

    for secret in ["revoked", "expired"] {
        world.invite(secret, 9, Terms::default()).unwrap();
    }
    world.operate("", Operation::RevokePermit(Digest::of(b"revoked"))).reply.unwrap();
    let for_super =
        Operation::IssuePermit { digest: Digest::of(b"super"), role: TrustedRole::Super, valid_ms: HOUR_MS };
    world.operate("", for_super).reply.unwrap();
    for secret in ["revoked", "super", "guessed"] {
        assert_eq!(world.join_with(4, secret), refused(AdmissionError::UnknownInvitation), "{secret}");
    }

    world.now_ms += HOUR_MS;
    assert_eq!(world.join_with(4, "expired"), refused(AdmissionError::UnknownInvitation));
}

#[test]
fn an_endpoint_is_for_one_use_and_used_invitations_make_room() {
    let mut world = World::closed(&[]);
    let terms = Terms { endpoint: Endpoint::parse("mirror.example.org:80", "").ok(), ..Terms::default() };
    assert!(world.invite("many", 2, terms.clone()).is_err());
    world.invite("one", 1, terms.clone()).unwrap();

    (1..100).for_each(|number| drop(world.invite(&number.to_string(), 1, Terms::default()).unwrap()));
    assert!(matches!(world.invite("more", 1, Terms::default()), Err(Rejection::Full { .. })));

    world.join_with(1, "one").unwrap();
    assert_eq!(world.state.members[&id(1)].profile.approved_endpoint(), terms.endpoint.as_ref());
    world.invite("more", 1, Terms::default()).unwrap();
}

#[test]
fn an_admitted_key_joins_and_an_expelled_one_never_returns() {
    let mut world = World::closed(&[1]);
    world.operate("", Operation::Admit { node: id(2), terms: Terms { class: 5, ..Terms::default() } }).reply.unwrap();
    world.operate("spam", Operation::Expel(id(1))).reply.unwrap();
    world.now_ms += 40 * 24 * HOUR_MS;
    (0..3).for_each(|_| drop(world.settle(&SimulatedRound::default())));
    assert!(world.state.members.queue.is_empty());
    world.join_key(2).unwrap();
    assert_eq!((world.state.members[&id(2)].profile.class, world.state.key_status(&id(2))), (5, None));

    (0..3).for_each(|_| drop(world.settle(&SimulatedRound::default())));
    world.operate("", Operation::RemoveMember(id(1))).reply.unwrap();
    world.invite("again", 1, Terms::default()).unwrap();
    assert_eq!(world.join_with(1, "again"), refused(AdmissionError::Expelled));
    assert!(world.balance(1) > 0, "an expelled member keeps its points");
    assert_eq!(world.operate("", Operation::Expel(node("super"))).reply, Err(Rejection::WrongRole));
}

#[test]
fn the_limits_of_a_network_group_also_apply_to_a_48() {
    for (level, accepted) in [(FeatureLevel::FOUR, [4, 4, 4]), (FeatureLevel::NEWEST, [2, 1, 0])] {
        let mut world =
            World::at_level(level, Settings { group_members: 3, joins_group_round: 2, ..Settings::default() }, &[]);
        let join = |world: &mut World, site: u16, subnet: u16| {
            let ip = Ip::V6(core::net::Ipv6Addr::new(0x2a00, 1, site, subnet, 0, 0, 0, 1).octets());
            let join = Join { ip, ..world.join(&format!("{site}-{subnet}")) };
            world.apply(Command::Join(join)).reply.is_ok()
        };

        let rounds = [0, 4, 0xfffb].map(|first| {
            world.settle(&SimulatedRound::default());
            (first..first + 4).filter(|subnet| join(&mut world, 7, *subnet)).count()
        });
        assert_eq!(rounds, accepted);
        assert!(join(&mut world, 8, 0));
    }
}

#[test]
fn only_an_admin_takes_an_expulsion_back_and_the_member_keeps_its_number() {
    let mut world = World::closed(&[1]);
    let number = world.state.members[&id(1)].profile.number;
    let admit = Operation::Admit { node: id(1), terms: Terms::default() };
    assert_eq!(world.state.role_for(&admit), OperatorRole::Operator);

    world.operate("", Operation::Expel(id(1))).reply.unwrap();
    world.settle(&SimulatedRound::default());
    assert_eq!(world.join_key(1), refused(AdmissionError::Expelled));
    assert_eq!(world.state.role_for(&admit), OperatorRole::Admin);

    assert_eq!(world.operate("", admit).reply, Ok(Reply::Changed { count: 1 }));
    world.join_key(1).unwrap();
    assert_eq!((world.state.members[&id(1)].profile.number, world.state.key_status(&id(1))), (number, None));
}

#[test]
fn the_invitation_that_a_node_shows_wins_against_an_admission_of_its_key() {
    let mut world = World::closed(&[]);
    let owned_by = |owner| Terms { owner: Some(id(owner)), ..Terms::default() };
    world.invite("one", 1, owned_by(8)).unwrap();
    for number in [1, 2] {
        world.operate("", Operation::Admit { node: id(number), terms: owned_by(9) }).reply.unwrap();
        world.join_with(number, "one").unwrap();
    }
    assert_eq!([1, 2].map(|number| world.state.members[&id(number)].owner_key()), [Some(id(8)), Some(id(9))]);
}

#[test]
fn a_cluster_that_is_created_closed_admits_nobody_before_its_feature_level_rises() {
    let mut world =
        World::at_level(FeatureLevel(0), Settings { admission: 1, ..Settings::default() }, &["flat", "strikes"]);
    assert_eq!(world.join_key(1), refused(AdmissionError::NotInvited));
}

#[test]
fn a_removed_key_returns_with_the_owner_that_it_had() {
    let mut world = World::closed(&[1]);
    let owned_by = |owner| Terms { owner: Some(id(owner)), ..Terms::default() };
    world.invite("fleet", 1, owned_by(8)).unwrap();
    world.join_with(2, "fleet").unwrap();

    [1, 2].into_iter().for_each(|number| drop(world.operate("", Operation::Expel(id(number))).reply.unwrap()));
    (0..6).for_each(|_| drop(world.settle(&SimulatedRound::default())));
    for number in [1, 2] {
        world.operate("", Operation::RemoveMember(id(number))).reply.unwrap();
        assert!(world.operate("", Operation::Admit { node: id(number), terms: owned_by(9) }).reply.is_err());
        world.operate("", Operation::Admit { node: id(number), terms: Terms::default() }).reply.unwrap();
    }

    world.invite("fleet again", 2, owned_by(9)).unwrap();
    [1, 2].into_iter().for_each(|number| drop(world.join_with(number, "fleet again").unwrap()));
    assert_eq!([1, 2].map(|number| world.state.members[&id(number)].owner_key()), [None, Some(id(8))]);
}

#[test]
fn local_admits_loopback_only_at_a_super_that_advertises_loopback() {
    for (mode, expected) in [("local", [true, false]), ("open", [true, true]), ("invited", [false, false])] {
        let mut world = World::with_keys(&[1]);
        let change = SettingChange { key: "cluster.admission".into(), value: mode.into() };
        world.operate("", Operation::ChangeSettings(vec![change])).reply.unwrap();

        let is_admitted = |number, advertises_loopback| {
            let join = Join { node: id(number), ip: Ip::V4([127, 0, 0, 1]), ..world.join("n") };
            let cluster = "lab".into();
            let hello =
                Hello { source_port: join.port, join, cluster, port_taken: false, busy_ms: None, advertises_loopback };
            world.state.check_hello(&hello).is_ok()
        };
        assert_eq!([is_admitted(2, true), is_admitted(2, false)], expected, "{mode}");
        assert!(is_admitted(1, false), "a member stays");
    }
}
