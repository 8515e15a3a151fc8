// dubbo.rhai
// A Dubbo provider

let dubbo = connect();
// A heartbeat of the protocol `dubbo`, in Hessian 2. Status 20 is OK.
dubbo.send(from_hex("dabb e2 00 0000000000000001 00000001 4e"));
let status = dubbo.read_bytes(16)[3];
if status == 20 { passed() } else { failed(`status ${status}`) }
