//! Checks a directory of service files, without an agent and without running their checks.

use std::path::Path;

use super::finding::Finding;
use crate::settings::ServiceFiles;

pub(super) fn check(directory: &Path) -> Vec<Finding> {
    let files = ServiceFiles::read(Vec::new(), Some(directory));
    let (mut findings, mut warnings) = (Vec::new(), Vec::new());
    for (spec, place) in &files.services {
        let (app, service) = (&spec.app, &spec.service.name);
        let found = format!("{place}: defines {app}, an endpoint of the service {service}");
        findings.push(Finding::ok("services", found));
        warnings.extend(spec.dns_warning());
    }
    warnings.extend(files.warnings.iter().map(ToString::to_string));
    if files.services.is_empty() && files.problems.is_empty() {
        let shown = directory.display();
        warnings.push(format!(
            "no .toml, .json or .hcl file in {shown} defines a service"
        ));
    }
    findings.extend(warnings.into_iter().map(|warning| {
        let advice = "an agent would still start; correct this if it is not intended";
        Finding::warn("services", warning, advice)
    }));
    findings.extend(files.problems.iter().map(|problem| {
        let advice = "an agent cannot start or reload until this is corrected";
        Finding::fail("services", problem.to_string(), advice)
    }));
    findings
}
