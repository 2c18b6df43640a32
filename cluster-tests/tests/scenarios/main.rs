//! What clusters of real processes do: by conditions with generous deadlines, never by how fast this machine is. So any number
//! of scenarios may run at once. They are one program, since each program would be linked with everything by itself.

mod audit;
mod bounded_clocks;
mod bounded_faults;
mod bounded_operations;
mod bounded_rolling;
mod bounded_traffic;
mod burst_protection;
mod consumers;
mod customers;
mod datagrams;
mod dns;
mod kong;
mod kubernetes;
mod limit;
mod limit_kinds;
mod listeners;
mod live_limits;
mod membership;
mod mode;
mod partition;
mod released_snapshot;
mod reload;
mod replays;
mod restarts;
mod rolling;
mod rotation;
mod scaling;
mod secrets;
mod shutdown;
mod signing_keys;
mod snapshot;
mod status;
mod time;
mod versions;
mod wire;
