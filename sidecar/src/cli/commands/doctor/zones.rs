//! Checks whether the cluster survives the loss of a zone.

use std::collections::BTreeMap;

use super::finding::Finding;

/// `members` has the name and the `zone` tag of each live member that has one.
pub(super) fn check<'a>(
    voters: &[String],
    members: impl Iterator<Item = (&'a String, &'a String)>,
) -> Option<Finding> {
    let mut zones: BTreeMap<&String, usize> = BTreeMap::new();
    for (name, zone) in members {
        *zones.entry(zone).or_default() += usize::from(voters.contains(name));
    }
    let (zone, most) = zones
        .iter()
        .max_by_key(|(_, count)| **count)
        .filter(|_| zones.len() > 1)?;
    if 2 * most < voters.len() {
        return Some(Finding::ok("zones", "no zone has a majority of the voters"));
    }
    let found = format!(
        "zone {zone} has {most} of the {} voters, so the quorum is lost if it fails",
        voters.len()
    );
    let advice = "run members that can vote in at least three zones, and leave `voters` unset";
    Some(Finding::warn("zones", found, advice))
}

#[cfg(test)]
mod tests {
    use super::super::finding::Grade;
    use super::*;

    #[test]
    fn a_zone_with_a_majority_is_named() {
        let names = ["n1", "n2", "n3", "n4"].map(String::from);
        let of = |zones: [&str; 4]| check(&names[..3], names.iter().zip(&zones.map(String::from)));
        assert!(of(["a", "a", "a", "a"]).is_none());
        assert_eq!(of(["a", "b", "c", "a"]).unwrap().grade, Grade::Ok);
        assert!(
            format!("{:?}", of(["a", "main", "main", "c"]))
                .contains("zone main has 2 of the 3 voters")
        );
    }
}
