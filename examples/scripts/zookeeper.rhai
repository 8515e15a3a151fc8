// zookeeper.rhai
// ZooKeeper's leader
//
// Reports the role `primary` for a leader or a standalone server. If you set 4lw.commands.whitelist, include
// srvr.

let zookeeper = connect();
zookeeper.send("srvr");
let mode = zookeeper.read_all().capture("Mode: (\\S+)");
if mode == () { return failed("it serves no requests"); }
if mode == "read-only" { return failed("it has no quorum"); }
fact("role", if mode in ["leader", "standalone"] { "primary" } else { "replica" });
passed()
