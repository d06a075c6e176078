//! The stored form of the settings: a CBOR array in which each key has a fixed position. Unused positions are null.
//!
//! A key that release 0.1.0 did not have is null too while it has the value that old rows get. Supers of different
//! releases therefore store the same bytes. That value is the default, except for a key that keeps data private. So only
//! the default of such a key may change.

use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

use super::{SettingKey, Settings};
use crate::Feature;

/// Position of `readings.names`, as text.
const READING_NAMES_POSITION: u64 = 60;
/// Position of `accept_versions`, which is the last one.
const VERSIONS_POSITION: u64 = 100;

impl SettingKey {
    fn at(position: u64) -> Option<&'static Self> {
        Settings::KEYS.iter().find(|key| key.position == position)
    }
}

impl<C> Encode<C> for Settings {
    fn encode<W: encode::Write>(&self, e: &mut Encoder<W>, _: &mut C) -> Result<(), encode::Error<W::Error>> {
        e.array(VERSIONS_POSITION + 1)?;
        for position in 0..VERSIONS_POSITION {
            if position == READING_NAMES_POSITION && !self.reading_names.is_empty() {
                e.str(&self.reading_names.to_string())?;
                continue;
            }
            e.encode(SettingKey::at(position).and_then(|key| {
                self.number(key.name).filter(|value| key.feature() == Feature::Original || *value != key.unstored())
            }))?;
        }
        e.encode(&self.accept_versions)?.ok()
    }
}

impl<'b, C> Decode<'b, C> for Settings {
    fn decode(d: &mut Decoder<'b>, _: &mut C) -> Result<Self, decode::Error> {
        if d.array()? != Some(VERSIONS_POSITION + 1) {
            return Err(decode::Error::message("the settings have the wrong length"));
        }

        let mut settings = Self::default();
        for position in 0..VERSIONS_POSITION {
            if position == READING_NAMES_POSITION {
                let names = d.decode::<Option<&str>>()?.unwrap_or_default().parse();
                settings.reading_names = names.map_err(|_| decode::Error::message("invalid names of readings"))?;
                continue;
            }
            let field = SettingKey::at(position).and_then(|key| settings.number_mut(key.name));
            if let (Some(field), Some(value)) = (field, d.decode::<Option<u64>>()?) {
                *field = value;
            }
        }
        settings.accept_versions = d.decode()?;
        Ok(settings)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn positions_and_names_are_unique() {
        let mut positions = BTreeSet::from([READING_NAMES_POSITION]);
        let mut names = BTreeSet::from([Settings::ACCEPT_VERSIONS, Settings::READING_NAMES]);
        for key in Settings::KEYS {
            assert!(key.position < VERSIONS_POSITION, "{} would not be stored", key.name);
            assert!(positions.insert(key.position), "{} has the position of another key", key.name);
            assert!(names.insert(key.name), "{} has two rows", key.name);
        }
    }

    #[test]
    fn a_null_means_an_open_network_and_a_new_cluster_stores_its_values() {
        let stored = |settings: &Settings| {
            let bytes = minicbor::to_vec(settings).unwrap();
            let mut decoder = Decoder::new(&bytes);
            decoder.array().unwrap();
            let values: Vec<Option<u64>> = (0..VERSIONS_POSITION).map(|_| decoder.decode().unwrap()).collect();
            let read = decode::<Settings>(&bytes).unwrap();
            let words = ["cluster.admission", "payouts.hide_addresses"].map(|key| read.value(key).unwrap());
            ([values[57], values[59]], words)
        };
        assert_eq!(stored(&Settings::default()), ([None, None], ["open".into(), "false".into()]));
        assert_eq!(stored(&Settings::of_new_cluster()), ([Some(2), Some(1)], ["local".into(), "true".into()]));
    }

    #[test]
    fn the_names_of_readings_survive_the_stored_form() {
        let mut settings = Settings::default();
        settings.set("readings.names", "temp, pm25").unwrap();
        let read = decode::<Settings>(&minicbor::to_vec(&settings).unwrap()).unwrap();
        assert_eq!(read.value("readings.names").unwrap(), "temp,pm25");
    }

    #[test]
    fn every_key_survives_the_stored_form() {
        for key in Settings::KEYS {
            for value in [key.min, key.max, key.default] {
                let mut settings = Settings::default();
                *settings.number_mut(key.name).unwrap() = value;
                assert_eq!(decode::<Settings>(&minicbor::to_vec(&settings).unwrap()).unwrap(), settings);
            }
        }
    }
}
