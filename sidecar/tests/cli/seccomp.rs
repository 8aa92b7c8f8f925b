//! Imitates Linux 3.15 with seccomp filters.

use std::collections::BTreeMap;
use std::thread;

use nix::libc;
use seccompiler::{
    BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter,
    SeccompRule,
};

fn deny(rules: BTreeMap<i64, Vec<SeccompRule>>, errno: i32) {
    let arch = std::env::consts::ARCH.try_into().expect("a known machine");
    let denied = SeccompAction::Errno(errno.unsigned_abs());
    let filter = SeccompFilter::new(rules, SeccompAction::Allow, denied, arch);
    let program: BpfProgram = filter.and_then(TryInto::try_into).expect("a valid filter");
    seccompiler::apply_filter(&program).expect("the kernel has seccomp");
}

/// Runs `work` on a thread where `SO_PEERGROUPS` is unknown, and where each system call added after
/// Linux 3.15 fails with `errno`. The processes that it starts inherit this.
pub(crate) fn on_old_kernel<T: Send>(errno: i32, work: impl FnOnce() -> T + Send) -> T {
    let restricted = || {
        let (length, equal) = (SeccompCmpArgLen::Dword, SeccompCmpOp::Eq);
        let option = libc::SO_PEERGROUPS.unsigned_abs().into();
        let condition = SeccompCondition::new(2, length, equal, option).expect("a condition");
        let rule = SeccompRule::new(vec![condition]).expect("a rule");
        deny(
            [(libc::SYS_getsockopt, vec![rule])].into(),
            libc::ENOPROTOOPT,
        );
        // glibc falls back from clone3 only on ENOSYS.
        deny([(libc::SYS_clone3, Vec::new())].into(), libc::ENOSYS);
        // glibc does not need rseq, but aborts if it disappears while the process is running.
        let exempt = [libc::SYS_clone3, libc::SYS_rseq];
        // Last, because it denies seccomp(2) itself. Linux 3.15 ends with renameat2.
        let newer = (libc::SYS_renameat2 + 1..512).filter(|call| !exempt.contains(call));
        deny(newer.map(|call| (call, Vec::new())).collect(), errno);
        work()
    };
    thread::scope(|scope| scope.spawn(restricted).join().expect("no panic"))
}
