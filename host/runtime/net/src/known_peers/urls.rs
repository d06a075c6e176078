//! Stores the URLs that supers have announced, so that an owner's commands find a super while the node is stopped.

use config::parse_public_url;
use kernel::NodeId;

use super::KnownPeers;

impl KnownPeers {
    /// Stores the URL of the super with this key, or forgets it if the super announces no valid one. URLs of supers
    /// that the newest list lacks are forgotten too.
    pub fn learn_url(&self, key: NodeId, url: Option<&str>) {
        let listed = self.listed_keys();
        let url = url.and_then(|url| parse_public_url(url).ok());

        self.remember(|data| {
            let before = data.urls.clone();
            data.urls
                .retain(|other, _| NodeId::parse(other).is_ok_and(|other| other != key && listed.contains(&other)));
            data.urls.extend(url.map(|url| (key.to_string(), url)));
            data.urls != before
        });
    }

    /// The URLs of the supers that the cluster has not removed, with their keys.
    pub fn super_urls(&self) -> Vec<(NodeId, String)> {
        let urls = self.lock().urls.clone();
        // People edit the file, so its entries are checked again.
        let valid = urls.iter().filter_map(|(key, url)| NodeId::parse(key).ok().zip(parse_public_url(url).ok()));
        valid.filter(|(key, _)| !self.is_removed(*key)).collect()
    }
}

#[cfg(test)]
mod tests {
    use config::PeerAddress;
    use kernel::{ClusterId, Genesis};

    use super::*;
    use crate::keys::NodeKey;
    use crate::known_peers::SuperList;

    #[test]
    fn urls_are_stored_until_their_super_withdraws_them_or_is_removed() {
        let dir = tempfile::tempdir().unwrap();
        let [one, two, three] = [1, 2, 3].map(|seed| NodeKey::from_seed(&[seed; 32]).id());
        let cluster = ClusterId { id: "lab".into(), genesis: Genesis([1; 16]) };
        let list = |index, keys: &[NodeId]| SuperList {
            cluster: cluster.to_string(),
            index: Some(index),
            supers: keys.iter().map(|key| PeerAddress { key: Some(*key), host: key.short(), port: 1 }).collect(),
            is_live: true,
        };
        let stored = || KnownPeers::read_only(dir.path()).super_urls();

        let known = KnownPeers::open(dir.path()).unwrap();
        known.pin_cluster(&cluster).unwrap();
        known.learn_supers(&list(1, &[one, two, three]));
        known.learn_url(one, Some("https://one.example/"));
        known.learn_url(two, Some("https://two.example"));
        known.learn_url(three, Some("javascript:alert(1)"));
        assert_eq!(stored().len(), 2);

        known.learn_supers(&list(2, &[one, three]));
        assert_eq!(stored(), [(one, "https://one.example".into())]);

        known.learn_url(one, None);
        assert_eq!(stored(), []);
    }
}
