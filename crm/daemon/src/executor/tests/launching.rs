//! The cgroup and the priority with which a call starts.

use super::*;
use crm_test_support::TempDir;

#[test]
fn a_call_starts_in_its_cgroup() {
    let dir = TempDir::new();
    let prefix = format!("crm-test-{}", std::process::id());
    // Skip if cgroups cannot be created here; the daemon works without them.
    let Some(parent) = CgroupParent::find(&prefix).expect("seen") else { return };
    script(dir.path(), "agent", "cat /proc/self/cgroup; exit 1");
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().expect("runtime");
    let local = tokio::task::LocalSet::new();
    let output = local.block_on(&runtime, async {
        let cgroup = parent.make("call").expect("cgroup");
        let launch = Launch {
            program: dir.path().join("agent"),
            own_name: None,
            arguments: Vec::new(),
            environment: clean_environment("token"),
            input: None,
            token: "token".to_owned(),
            cgroup: Some(cgroup),
            priority: None,
        };
        let mut running = launch.start(&AwaitedChildren::default()).expect("started");
        let never = std::future::pending::<()>();
        running.wait(PATIENCE, never).await.expect("ended");
        running.tree.remove_cgroup();
        running.output.tail.text()
    });
    let own = output.lines().find(|line| line.starts_with("0::")).unwrap_or_default();
    assert!(own.ends_with(&format!("{prefix}.call")), "{output}");
}

#[test]
fn what_an_agent_forks_does_not_keep_its_priority() {
    let dir = TempDir::new();
    // The shell itself, and what it forks.
    script(dir.path(), "agent", "cat /proc/$$/stat /proc/self/stat; exit 1");
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().expect("runtime");
    let local = tokio::task::LocalSet::new();
    let output = local.block_on(&runtime, async {
        let launch = Launch {
            program: dir.path().join("agent"),
            own_name: None,
            arguments: Vec::new(),
            environment: clean_environment("token"),
            input: None,
            token: "token".to_owned(),
            cgroup: None,
            priority: Some(1),
        };
        let mut running = launch.start(&AwaitedChildren::default()).expect("started");
        let never = std::future::pending::<()>();
        running.wait(PATIENCE, never).await.expect("ended");
        running.output.tail.text()
    });
    let policy = |line: &str| -> String {
        // The policy is field 41; the name in parentheses is field 2.
        let fields = line.rsplit(')').next().unwrap_or_default().split_whitespace();
        fields.clone().nth(38).unwrap_or_default().to_owned()
    };
    let policies: Vec<String> = output.lines().map(policy).collect();
    let permitted = nix::unistd::Uid::effective().is_root();
    assert_eq!(policies.first().is_some_and(|own| own == "2"), permitted, "{output}");
    assert_eq!(policies.get(1).map(String::as_str), Some("0"), "{output}");
}

/// As if there had been no free descriptor for the pidfd.
#[test]
fn h15_a_child_without_a_pidfd_is_still_awaited_and_killed() {
    nix::sys::prctl::set_child_subreaper(true).expect("subreaper");
    let dir = TempDir::new();
    let pid = dir.path().join("pid");
    let body = format!("[ $1 = short ] && exit 7; sleep 300 & echo $! > {}; wait", pid.display());
    script(dir.path(), "agent", &body);
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().expect("runtime");
    tokio::task::LocalSet::new().block_on(&runtime, async {
        for argument in ["short", "long"] {
            let launch = Launch {
                program: dir.path().join("agent"),
                own_name: None,
                arguments: vec![argument.to_owned()],
                environment: clean_environment("untold"),
                input: None,
                token: "untold".to_owned(),
                cgroup: None,
                priority: None,
            };
            let awaited = AwaitedChildren::default();
            let mut running = launch.start(&awaited).expect("started");
            running.end = None;
            let cancelled = wait_for(|| fs::read_to_string(&pid).is_ok_and(|text| text.len() > 1));
            let ended = tokio::time::timeout(PATIENCE, running.wait(PATIENCE, cancelled)).await;
            let ended = ended.expect("it ends").expect("its end");
            match ended.end {
                ExitReason::Exited(status) => {
                    assert_eq!((argument, status.code()), ("short", Some(7)))
                }
                ExitReason::Cancelled => {
                    assert!(argument == "long" && !lives(&pid), "all of it is gone")
                }
                other => panic!("{argument}: {other:?}"),
            }
            assert_eq!(ended.left, None);
            assert!(awaited.borrow().is_empty(), "nobody is awaited any more");
        }
    });
}

#[test]
fn a_built_in_agent_gets_no_priority_while_a_fence_agent_runs() {
    let dir = TempDir::new();
    let policies = dir.path().join("policies");
    script(
        dir.path(),
        "built-in",
        &format!("cut -d' ' -f41 /proc/$$/stat >>{}", policies.display()),
    );
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().expect("runtime");
    tokio::task::LocalSet::new().block_on(&runtime, async {
        let (mut context, _inbox) = call_context(dir.path());
        let settings = Rc::get_mut(&mut context).expect("not shared yet");
        (settings.priority, settings.paths.agent_program) = (Some(1), dir.path().join("built-in"));
        for fence_program in [Some(context.fence_programs.clone()), None] {
            let (_cancel, cancelled) = oneshot::channel();
            call_agent(&context, &operation("vip", Action::Start), cancelled).await;
            drop(fence_program);
        }
    });
    let afterwards = if nix::unistd::Uid::effective().is_root() { 2 } else { 0 };
    assert_eq!(fs::read_to_string(policies).expect("two calls"), format!("0\n{afterwards}\n"));
}

/// The script's stop removes the pid file and leaves the server.
#[test]
fn r21_after_a_failed_stop_a_script_is_not_believed_while_its_server_runs() {
    let prefix = format!("crm-failed-stop-{}", std::process::id());
    let Some(cgroups) = CgroupParent::find(&prefix).expect("seen") else {
        return skip("a writable cgroup v2");
    };
    for stop_exit in [0, 1] {
        let dir = TempDir::new();
        let body = format!(
            "cd {}; case $1 in
             start) sleep 300 >/dev/null 2>&1 & echo $! | tee pid >server;;
             stop) rm pid 2>/dev/null || exit 0; exit {stop_exit};;
             *) [ -e pid ] || exit 3;;
             esac",
            dir.path().display()
        );
        script(dir.path(), "web", &body);
        // Each call is made by a new daemon.
        let call = |action| {
            let runtime =
                tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            tokio::task::LocalSet::new().block_on(&runtime, async {
                let (context, _inbox) = call_context(dir.path());
                let mut context = Rc::into_inner(context).unwrap();
                context.cgroups = Some(cgroups.clone());
                let (_keep, cancelled) = oneshot::channel();
                call_agent(&context, &operation("lsb:web", action), cancelled).await.0
            })
        };

        assert_eq!(call(Action::Start).outcome, OpOutcome::Done);
        let [stop, status, second_stop] = [Action::Stop, Action::Status, Action::Stop].map(call);
        let server = dir.path().join("server");
        kill(&server);
        if stop_exit == 0 {
            // A successful stop may leave a helper that other resources share.
            assert_eq!((stop.outcome, status.outcome), (OpOutcome::Done, OpOutcome::NotRunning));
        } else {
            assert_eq!([status.outcome, second_stop.outcome], [OpOutcome::Failed { code: 1 }; 2]);
            assert!(status.reason.unwrap().contains("sleep"));
        }

        let begun = Instant::now();
        while lives(&server) || call(Action::Status).outcome != OpOutcome::NotRunning {
            assert!(begun.elapsed() < PATIENCE, "it never counts as stopped");
        }
    }
    cgroups.sweep();
}
