//! Enums whose cases have names in JSON, logs and config files.

/// Defines an enum whose cases each have a name, with `ALL`, `NAMES`, `name`, `parse` and `Display`.
///
/// Answers of the API carry such names as text, because a later release may have more cases. Readers `parse` them.
#[macro_export]
macro_rules! named_enum {
    ($(#[$meta:meta])* $vis:vis enum $kind:ident { $($(#[$case_meta:meta])* $case:ident = $name:literal,)+ }) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        $(#[$meta])*
        #[allow(missing_docs, reason = "the name of a case often says all")]
        $vis enum $kind {
            $($(#[$case_meta])* $case,)+
        }

        #[allow(dead_code, reason = "few enums need all of these")]
        impl $kind {
            /// All cases, in the order of their definition.
            pub const ALL: [Self; [$($name),+].len()] = [$(Self::$case),+];

            /// Their names, in the same order.
            pub const NAMES: [&'static str; Self::ALL.len()] = [$($name),+];

            /// The name, which stays the same in later releases.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$case => $name,)+
                }
            }

            /// The case with this name; `None` if this release has none.
            pub fn parse(name: &str) -> Option<Self> {
                match name {
                    $($name => Some(Self::$case),)+
                    _ => None,
                }
            }
        }

        impl core::fmt::Display for $kind {
            fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
                f.pad(self.name())
            }
        }
    };
}
