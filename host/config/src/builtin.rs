//! The policies that are part of the binary as component bytes: the defaults, the checks and the cookbook. They are
//! admitted, staged and activated like any other policy; the node has no special knowledge of their decisions.

use std::sync::OnceLock;

use kernel::Digest;
use kernel::policies::interface::Slot;

/// A policy that is part of the binary.
#[derive(Clone, Copy, Debug)]
pub struct Builtin {
    /// The name that follows `builtin:` in a config.
    pub name: &'static str,
    /// The slot for which it is made.
    pub slot: Slot,
    /// The component's bytes.
    pub component: &'static [u8],
    /// The default config: JSON with sorted keys, without spaces.
    pub config: &'static str,
}

/// The default reward policy.
pub const REWARD: Builtin = Builtin {
    name: "reward-flat",
    slot: Slot::Reward,
    component: include_bytes!("../assets/policies/reward-flat.wasm"),
    config: r#"{"points_per_round":10}"#,
};

/// The default ban policy.
pub const BAN: Builtin = Builtin {
    name: "ban-strikes",
    slot: Slot::Ban,
    component: include_bytes!("../assets/policies/ban-strikes.wasm"),
    config: r#"{"ban":5,"suspend":3,"warn":2}"#,
};

/// The default signing policy.
pub const SIGNING: Builtin = Builtin {
    name: "sign-basic",
    slot: Slot::Signing,
    component: include_bytes!("../assets/policies/sign-basic.wasm"),
    config: r#"{"max_bytes":65536}"#,
};

/// A builtin whose default config is empty.
macro_rules! builtin {
    ($slot:ident, $name:literal) => {
        Builtin {
            name: $name,
            slot: Slot::$slot,
            component: include_bytes!(concat!("../assets/policies/", $name, ".wasm")),
            config: "{}",
        }
    };
}

/// All builtin policies, in the order of slots. As a static, it is linked once, and only into programs that use it.
pub static ALL: [Builtin; 25] = [
    REWARD,
    builtin!(Reward, "reward-table"),
    builtin!(Reward, "reward-readings"),
    builtin!(Reward, "tor-flags"),
    builtin!(Reward, "solana-tvc"),
    builtin!(Reward, "ripe-atlas"),
    builtin!(Reward, "network-share"),
    builtin!(Reward, "owner-cap"),
    builtin!(Reward, "work-share"),
    builtin!(Reward, "rpc-lag"),
    BAN,
    builtin!(Ban, "ban-uptime"),
    builtin!(Ban, "ntp-pool"),
    builtin!(Ban, "cosmos-window"),
    builtin!(Ban, "storj-online"),
    builtin!(Ban, "oxen-credit"),
    builtin!(Ban, "lido-csm"),
    builtin!(Ban, "fail2ban-repeat"),
    builtin!(Ban, "rpc-ban"),
    SIGNING,
    builtin!(Signing, "sign-quota"),
    builtin!(Check, "check-http"),
    builtin!(Check, "check-tcp"),
    builtin!(Check, "check-ntp"),
    builtin!(Check, "check-dns"),
];

/// Released components that an earlier compiler has built from the present source. Remove a line when that source changes.
const EARLIER_BUILDS: &[(&str, &str)] = &[
    ("ban-strikes", "sha256:e6f0b0dc0a1fb839b8e5fe27ed16b82c37541eddadf3b00b59d397f1364a71bb"),
    ("ban-uptime", "sha256:428aaafde01365eda976fd5dac5dfe17abe2d2af159bfa68a174275bf5222bd3"),
    ("check-dns", "sha256:b9879417ac7e70493701e3c3b96bc517dfad8949552b35782732875dfdf09d05"),
    ("check-ntp", "sha256:cbc2c611b73cc5cd7bab6a6ccb27efd6335f0ad1cff88c2cfd45cd922d5e621c"),
    ("check-tcp", "sha256:623a4927efb355de99b9a92cd0269b51824a0e173a087c3e818431353711ed08"),
    ("cosmos-window", "sha256:16c0cd44af3f7bad3e757ba7e9c573784c156dca76a5b1b2508b1891b7b8d46a"),
    ("fail2ban-repeat", "sha256:2ff79d0499b5ea28727eb02d11bcbdae09af02dd956b3b55f2ebafbc493bc8f4"),
    ("lido-csm", "sha256:ddddc921bf4b29a64efa7cc14cfb1dfee3068a502872c7cc362b6acd8c3f4715"),
    ("network-share", "sha256:6bf695881ac7ef192c71a4cc6cffed97cf5ad7c29c89e1f53ba6eb6c7addc9f7"),
    ("ntp-pool", "sha256:2ea203163162678c6c7ff64029fa5c54f7cd65c2a4ebf84d3b2c1f5699111eb8"),
    ("owner-cap", "sha256:ab2c24cd56702ada8360658db3f3c9bf2010b593a6c4a1067af27c2d9938f509"),
    ("oxen-credit", "sha256:419f57437b6abb5ef1dad45e91defcbfaa214c79bd8df6ec1fe14c07ad058d7d"),
    ("reward-flat", "sha256:9322b6c84e6c8ba5e20d127920cbe00eb5a6e8c8a8892bf81b952dd27fd84684"),
    ("reward-table", "sha256:d3750909ba6f2dc4863be479b8de61207e74b468ab30d5951dc0456d69c59058"),
    ("ripe-atlas", "sha256:380a7c9c69e58d7d9274f7aa3ea9fad5e198b68ef55fb794ea494cc77b1d1893"),
    ("rpc-ban", "sha256:d6f8f4921e140d10693d08f12cd70ec9d39f8d2ab71b1e378fb7df9bc4cbb248"),
    ("rpc-lag", "sha256:8b32b9f2771044be78a5f675448daf52a0ff48409e675eb483135c589b90affc"),
    ("sign-basic", "sha256:396ebcf3fda80e1cfd6581682f43a8dd7063d868ef85b9190f5a1900f9116ce7"),
    ("sign-quota", "sha256:c5579fe26f572b302e4298d4b21891227dd8821f55a205ef074adf010043d805"),
    ("solana-tvc", "sha256:b8c24a5bd5beb66171e251638735afceedbb23be9f92d1928ea834d373a17e06"),
    ("storj-online", "sha256:3868e77e7f540aa94c2bcd613e2724bdf21f34fdfe02c3169d9c3641ac83edad"),
    ("tor-flags", "sha256:d6c97de574ccae536a9bf65abf0d7b41254a0ff770749f44f91af8220f6df546"),
    ("work-share", "sha256:779e51d0a21e5573f9275a00d9b2ccad6443987c524c4390308641e9c37cc6cf"),
];

/// Whether a component is this release's version of the builtin policy of this name. An earlier version or a copy has the
/// same name, but can have other keys and defaults.
pub fn is_builtin(name: &str, component: &Digest) -> bool {
    static DIGESTS: [OnceLock<Digest>; ALL.len()] = [const { OnceLock::new() }; ALL.len()];
    let found = ALL.iter().zip(&DIGESTS).find(|(builtin, _)| builtin.name == name);
    found.is_some_and(|(builtin, digest)| digest.get_or_init(|| Digest::of(builtin.component)) == component)
        || EARLIER_BUILDS.iter().any(|(built, digest)| *built == name && *digest == component.to_string())
}

/// Finds a builtin policy by its name.
pub fn find(name: &str) -> Option<&'static Builtin> {
    ALL.iter().find(|builtin| builtin.name == name)
}

/// A question that suggests the builtin which a wrong name, or the path of a missing file, probably means.
pub fn suggestion(text: &str) -> Option<String> {
    let name = kernel::nearest(text.strip_prefix("builtin:").unwrap_or(text), ALL.iter().map(|builtin| builtin.name))?;
    Some(format!("did you mean `builtin:{name}`?"))
}

/// What to do about a name that no builtin has.
pub fn unknown_name_hint(name: &str) -> String {
    suggestion(name).unwrap_or_else(|| "`pingward policy builtins` lists the names".into())
}

/// The default policy of a slot. The slot `check` has none, because only the operator knows which service the members
/// provide.
pub const fn for_slot(slot: Slot) -> Option<&'static Builtin> {
    match slot {
        Slot::Reward => Some(&REWARD),
        Slot::Ban => Some(&BAN),
        Slot::Signing => Some(&SIGNING),
        Slot::Check => None,
    }
}
