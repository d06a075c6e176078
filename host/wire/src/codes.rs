//! Defines enums of codes that messages carry by name.

macro_rules! codes {
    ($(#[$about:meta])* $codes:ident: $($(#[$doc:meta])* $variant:ident $name:literal,)*) => {
        $(#[$about])*
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum $codes {
            $($(#[$doc])* $variant,)*
            /// A reason that only newer releases know.
            Other(String),
        }

        impl $codes {
            /// The name in messages.
            pub fn name(&self) -> &str {
                match self {
                    $(Self::$variant => $name,)*
                    Self::Other(name) => name,
                }
            }
        }

        impl From<String> for $codes {
            fn from(name: String) -> Self {
                match name.as_str() {
                    $($name => Self::$variant,)*
                    _ => Self::Other(name),
                }
            }
        }
    };
}

pub(crate) use codes;
