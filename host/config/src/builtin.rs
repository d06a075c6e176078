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

/// Whether a component is this release's builtin policy of this name. An earlier version or a copy has the same name, but
/// can have other keys and defaults.
pub fn is_builtin(name: &str, component: &Digest) -> bool {
    static DIGESTS: [OnceLock<Digest>; ALL.len()] = [const { OnceLock::new() }; ALL.len()];
    let found = ALL.iter().zip(&DIGESTS).find(|(builtin, _)| builtin.name == name);
    found.is_some_and(|(builtin, digest)| digest.get_or_init(|| Digest::of(builtin.component)) == component)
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
