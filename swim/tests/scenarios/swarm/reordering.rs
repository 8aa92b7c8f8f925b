//! Delayed and reordered messages between voters.

use muster_swim::sim::{Dice, Pid};

use super::Swarm;
use super::actions::{one_of, running, start_again, voters};
use crate::support::*;

/// Makes messages between voters get lost, or arrive seconds late and out of order, while restarts
/// keep giving the voters something to commit.
pub(super) fn overtaken(swarm: &mut Swarm, dice: &mut Dice) {
    let voters = voters(swarm);
    let host = |pid: &Pid| swarm.cluster.host(*pid);
    let hosts: Vec<_> = voters.iter().map(host).collect();
    for from in &hosts {
        for to in hosts.iter().filter(|to| *to != from) {
            let link = swarm.cluster.network().link(*from, *to);
            link.loss = *dice.pick(&[0.0, 0.1, 0.3]);
            link.reorder = *dice.pick(&[0.1, 0.5, 0.9]);
            link.reorder_by = *dice.pick(&[ms(300), secs(1), secs(3)]);
        }
    }
    for _ in 0..60 {
        let of_voter = dice.chance(0.03);
        let is_one = |pid: &Pid| voters.contains(pid) == of_voter;
        let some: Vec<Pid> = running(swarm).into_iter().filter(is_one).collect();
        if let Some(pid) = one_of(&some, dice) {
            // Each new instance needs a cut.
            swarm.cluster.crash(pid);
            start_again(swarm, pid);
        }
        swarm.cluster.run_for(dice.duration(&(ms(0)..ms(150))));
    }
}
