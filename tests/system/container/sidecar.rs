//! Runs the example app of the Compose file, and follows docs/sidecar.md with three other images.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::json;

use crate::docker::Docker;
use crate::packages::named;
use crate::{LONG_TIMEOUT, all_see};

#[test]
fn the_example_prints_which_peer_has_ended() {
    let docker = Docker::start();
    import_python_image(&docker);
    substitute_the_wheel_build(&docker);
    let compose = read("sidecar/deploy/compose/compose.yaml");
    let mut comments = compose.lines().map(|line| line.trim_matches(['#', ' ']));
    let build = comments.find(|line| line.ends_with("-t muster-peers ."));
    docker.build_in(Path::new(".."), build.expect("it says how to build"));
    docker.up([&json!({}); 3]);
    wait_for_all_peers(&docker, "app1");

    // Events are ordered, so one that the restart caused would precede that of the kill.
    docker.docker(&["restart", &docker.name("muster2")]);
    all_see(&docker, &[1, 2, 3], "muster2", "alive", "up");
    docker.docker(&["kill", &docker.name("app3")]);
    let ended = "endpoint-ended: worker on muster3 (lost)";
    wait_for_line(&docker, "app1", ended);
    assert!(read("README.md").contains(ended));
    let log = docker.logs("app1");
    assert!(!log.contains("ended: worker on muster2"), "{log}");

    // An app that ignored its stop signal would be killed, and so be `lost`.
    docker.docker(&["stop", &docker.name("app2")]);
    let detached = "endpoint-ended: worker on muster2 (detached)";
    wait_for_line(&docker, "app1", detached);
}

#[test]
fn an_existing_image_gets_the_command_or_a_library() {
    let docker = Docker::start();
    import_python_image(&docker);
    let folder = tempfile::tempdir().expect("the temporary folder can be written");
    let folder = folder.path();
    build_existing_image(&docker, folder);
    let page = read("docs/sidecar.md");
    let blocks = page.split("```dockerfile\n").skip(1);
    let blocks = Vec::from_iter(blocks.filter_map(|rest| rest.split("```").next()));
    assert_eq!(blocks.len(), 3, "{blocks:?}");
    for (block, image) in blocks.into_iter().zip(["command", "python", "c"]) {
        fs::write(folder.join("Dockerfile"), block).expect("the folder can be written");
        docker.build_in(folder, &format!("docker build -t {image} ."));
    }
    docker.up([
        &json!({ "image": "python", "command": ["python", "/app/peers.py"] }),
        &json!({ "image": "c", "command": ["/app/peers"] }),
        &json!({ "image": "command" }),
    ]);
    for app in ["app1", "app2"] {
        wait_for_all_peers(&docker, app);
    }

    let crash = "kill -KILL $(cat /dev/shm/pid)";
    docker.wait(LONG_TIMEOUT, "the worker's process ID", || {
        let exec = ["exec", &docker.name("app3"), "test", "-s", "/dev/shm/pid"];
        docker.try_docker(&exec).map(drop)
    });
    // The container stops with its worker, which can kill this shell too.
    let _ = docker.try_docker(&["exec", &docker.name("app3"), "sh", "-c", crash]);
    for app in ["app1", "app2"] {
        wait_for_line(
            &docker,
            app,
            "endpoint-ended: worker on muster3 (signalled)",
        );
    }

    docker.disconnect("muster2");
    let dead = "endpoint-ended: worker on muster2 (member-dead)";
    wait_for_line(&docker, "app1", dead);
}

fn read(path: &str) -> String {
    fs::read_to_string(Path::new("..").join(path)).expect("it can be read")
}

fn wait_for_line(docker: &Docker, app: &str, text: &str) {
    docker.wait(LONG_TIMEOUT, &format!("{app} prints {text:?}"), || {
        let log = docker.logs(app);
        log.contains(text).then_some(()).ok_or(log)
    });
}

fn wait_for_all_peers(docker: &Docker, app: &str) {
    for number in 1..=3 {
        wait_for_line(docker, app, &format!("worker on muster{number}"));
    }
}

/// The daemon has no network, so Debian with Python and cffi substitutes for the Python image.
fn import_python_image(docker: &Docker) {
    let archive = named("MUSTER_DEBIAN_PYTHON").display().to_string();
    let pip = "--change=ENV PIP_BREAK_SYSTEM_PACKAGES=1 PIP_NO_DEPS=1 PIP_NO_INDEX=1";
    let path = "--change=ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin";
    docker.docker(&["import", pip, path, &archive, "python:3-slim"]);
}

/// Replaces the Rust image by one whose `pip wheel` copies the wheel that is already built.
fn substitute_the_wheel_build(docker: &Docker) {
    let folder = tempfile::tempdir().expect("the temporary folder can be written");
    let dockerfile = "FROM python:3-slim\n\
        COPY *.whl /built/\n\
        COPY pip /usr/local/bin/\n\
        RUN chmod +x /usr/local/bin/pip && ln -s /bin/true /usr/local/bin/apt-get\n";
    let pip = "#!/bin/sh\ntest -f $5/pyproject.toml && cp -r /built $4\n";
    for (name, text) in [("Dockerfile", dockerfile), ("pip", pip)] {
        fs::write(folder.path().join(name), text).expect("the folder can be written");
    }
    run_in(folder.path(), "cp \"$MUSTER_LIBRARIES\"/*.whl .");
    docker.build_in(folder.path(), "docker build -t rust:1-bookworm .");
}

/// Builds `my-app`, which has three programs and nothing of Muster, and leaves the libraries in the
/// folder.
fn build_existing_image(docker: &Docker, folder: &Path) {
    let bindings = fs::canonicalize("../bindings").expect("there are bindings");
    let bindings = bindings.display();
    let script = format!(
        "cp -a \"$MUSTER_LIBRARIES\"/. .
        mkdir app
        cp '{bindings}/python/examples/peers.py' app
        cc '{bindings}/c/examples/peers.c' -o app/peers \
            -Ilibmuster/usr/local/include -Llibmuster/usr/local/lib -lmuster
        printf '#!/bin/sh\\necho $$ >/dev/shm/pid\\nexec sleep infinity\\n' >app/worker
        chmod -R a+rx app
        printf 'FROM python:3-slim\\nCOPY app /app\\n' >Dockerfile"
    );
    run_in(folder, &script);
    docker.build_in(folder, "docker build -t my-app .");
}

fn run_in(folder: &Path, script: &str) {
    let mut shell = Command::new("sh");
    shell.env("MUSTER_LIBRARIES", named("MUSTER_LIBRARIES"));
    let status = shell.args(["-ec", script]).current_dir(folder).status();
    assert!(status.expect("there is a shell").success(), "{script}");
}
