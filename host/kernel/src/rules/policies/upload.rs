//! How the size of a component affects its upload.

use crate::base::limits::SMALL_COMPONENT_BYTES;

/// Whether a component of this size needs [`LargeComponents`](crate::Feature::LargeComponents).
pub const fn is_large(size: usize) -> bool {
    size > SMALL_COMPONENT_BYTES
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Digest;
    use crate::base::limits::COMPONENT_BYTES;
    use crate::transcripts::world::World;
    use crate::{Chunk, Command, FeatureLevel, Settings};

    #[test]
    fn the_largest_component_depends_on_the_feature_level() {
        for (level, limit) in [(FeatureLevel(9), SMALL_COMPONENT_BYTES), (FeatureLevel::NEWEST, COMPONENT_BYTES)] {
            let mut world = World::at_level(level, Settings::default(), &[]);
            let mut begin = |size: usize| {
                let chunk = Chunk { component: Digest::of(b"a"), size: size as u32, offset: 0, bytes: vec![1] };
                world.apply(Command::Chunk(chunk)).reply
            };

            assert!(begin(limit + 1).is_err());
            assert!(begin(limit).is_ok());
        }
    }
}
