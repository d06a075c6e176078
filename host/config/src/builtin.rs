//! The policies that are part of the binary as component bytes: the defaults, the checks and the cookbook. They are
//! admitted, staged and activated like any other policy; the node has no special knowledge of their decisions.

use std::sync::OnceLock;

use kernel::Digest;
use kernel::model::policies::Slot;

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

/// Released components that have the keys of the present one, and decide like it. When either changes, move the line to
/// [`EARLIER_VERSIONS`].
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
    ("reward-table", "sha256:c33441b8aac1f99f243c8064213d18bfe56e6b76451c151db262b9f5441c179d"),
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

/// Released components whose keys or decisions have changed since.
const EARLIER_VERSIONS: &[(&str, &str)] = &[
    ("ban-strikes", "sha256:b88e651524993195336341bf23f33718f26a6ac7ed0184b10e726114c51d4210"),
    ("ban-strikes", "sha256:f1b3ba333d76d255c66c27eea04173a3911fda7a038df1c9c71f916dec7a3d7e"),
    ("ban-uptime", "sha256:7e43765529a1efc6c3e4d6843ac592c078a7a46adb4cacf06a4aa895f74f81be"),
    ("ban-uptime", "sha256:6047e801ff91a07ed3773451210d44eae7b5a8ab272000d02144f0be8fe6f809"),
    ("check-dns", "sha256:9502a460f7d4cbba571e544924a6a50120c7f0859cf2039f3971fa72f88902c5"),
    ("check-http", "sha256:4a17e19c535901a09dec383ddc939bf699ecb9a534e8fb750926e36affd82a07"),
    ("check-http", "sha256:884111575a2491cf9bb16ddcaa6ccbb4a528337c96857d23c6434690a81940a4"),
    ("check-http", "sha256:bac0f1255e11e3627113c5b20d1f261e3671e5e6bb542fec9b9ce7fc069194ed"),
    ("check-http", "sha256:85d5629279a556c759ab66a6df099f1141154fabaec5f874003ace11a080ab4d"),
    ("check-http", "sha256:f4dd73e9398695b10a4e9c8261e0d0a93a5f0bc58622355bbe5973f09228699e"),
    ("check-ntp", "sha256:a9ffac49f5424d3cac23245a3c1c9f1269961b24be6df431a4f6be207c8bbf86"),
    ("check-ntp", "sha256:97662dafca60918e1974a78c27d4a26e59607d5ff3bc608aa164fb36baa6996a"),
    ("check-tcp", "sha256:482fc434e7c26eda6bca8998b4750fc8f7d2e673271f8e018b3c3b872c6f6b34"),
    ("cosmos-window", "sha256:4f97fe41edb348c8aa5d4834a0a5efe323adbe075bbc33953ce5eee1b49203b7"),
    ("lido-csm", "sha256:1174f0b21b42e68fc6416a585444c18004988f6113e7b754dd7d95e301f4fadf"),
    ("network-share", "sha256:fccde4696c13ad6147a4fd2265e0fc50edd6d09a22037ebbc31e12f530bad78c"),
    ("ntp-pool", "sha256:c3b881a96b7b0aa7157fd0f6d524e5e2f4e4af6c2552bdd5447bde8723ec8d67"),
    ("owner-cap", "sha256:e48773f54e21dac914c31d83b3e4e0b0fb2ecb495bffbde8c6ec1b544e54578b"),
    ("oxen-credit", "sha256:38c1a383d807efe9a3414a117c33edd34b6676cf46bf5f7a91d2070670605f3e"),
    ("reward-flat", "sha256:73e6ccd3447d69052249c0d1ccafa9558cf1d2228b3a96fc2432c18ceea98eb8"),
    ("reward-table", "sha256:365a56a9b6abca6b1c1dc6ea9eb1bcd9dc2e3e431916ce130ac3a5423f8d8bfe"),
    ("reward-table", "sha256:c1159f3df65a27aa0560918796539ac1e1079b72a9d258644ce89a5f58d78828"),
    ("reward-table", "sha256:c1e811daec6f8174aa39c581611b6d2854e9e42eb2f2af3c843ecadfb14d1679"),
    ("reward-table", "sha256:b546a5b4d55b8e9d7646c73a6fbd99736d8d0dee92dabfb7301b0bd94c190b57"),
    ("ripe-atlas", "sha256:936c1ada7178d224565978bbfcffba93bdc353666f85cf12268540d43a6c6064"),
    ("rpc-ban", "sha256:e6637dcfdc001e1f52833d9a02ba3d87bc471ffd6469f8decb6ec9fb9dcbc17f"),
    ("rpc-ban", "sha256:9f8d08ed2c188fbd8a54d73aabf317967c586e023860048c1f60d4b970ced734"),
    ("rpc-lag", "sha256:2ac37f30f093249e69603004751c1a3ba64d1e77e503ae67ee3aa0b4cf8d0117"),
    ("rpc-lag", "sha256:42089ff9fa1467b3e8ef9714052db0bb98dd7592271fcc9579022648c7de292b"),
    ("rpc-lag", "sha256:f28e7ce77cbd78bbf3baefd13d84ead842521b3ad7077b6501f5a6ecf41a6edd"),
    ("sign-basic", "sha256:21c8e50020294b62ad9bd611d8a011258f0258d51454141a1eb8082e72728ef9"),
    ("sign-quota", "sha256:47bf983a9d3c3503c6bbd168116748e13a7f8e50f00b2a166712f71b610a142b"),
    ("solana-tvc", "sha256:5bee77786b14a13382506025428be772a49f2f57a1c21af8258112872f23e77b"),
    ("solana-tvc", "sha256:b242fe8f0424ac91c2abe2b6c296010fcd1e665a66d5d378152bb209000a5fcb"),
    ("storj-online", "sha256:71ec804ff189e4db542444ff7b536932025323f8ef090ef1c196c94e6a6b2c1c"),
    ("tor-flags", "sha256:5a46c0844683177050f5d7d9b2429e6696dbac9a50952528868d52015892b984"),
    ("work-share", "sha256:edec8390cd75925c1d5c60f21ba01ca89d9d3656f4161e7b2a841b048e621824"),
];

/// Whether a component is this release's version of the builtin policy of this name. An earlier version or a copy has the
/// same name, but can have other keys and defaults.
pub fn is_builtin(name: &str, component: &Digest) -> bool {
    static DIGESTS: [OnceLock<Digest>; ALL.len()] = [const { OnceLock::new() }; ALL.len()];
    let found = ALL.iter().zip(&DIGESTS).find(|(builtin, _)| builtin.name == name);
    found.is_some_and(|(builtin, digest)| digest.get_or_init(|| Digest::of(builtin.component)) == component)
        || name_in(EARLIER_BUILDS, component) == Some(name)
}

/// Whether a component is a builtin of an earlier release, of which this release has a newer version.
pub fn is_earlier_version(component: &Digest) -> bool {
    name_in(EARLIER_VERSIONS, component).is_some()
}

/// Whether any release has shipped a component under this name.
pub fn is_any_version(name: &str, component: &Digest) -> bool {
    is_builtin(name, component) || name_in(EARLIER_VERSIONS, component) == Some(name)
}

fn name_in(table: &[(&'static str, &str)], component: &Digest) -> Option<&'static str> {
    let component = component.to_string();
    table.iter().find(|(_, digest)| *digest == component).map(|(name, _)| *name)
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
