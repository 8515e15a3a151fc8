// kafka.rhai
// Kafka's controller
//
// The reply ends with the controller's id and an empty list of topics, of four bytes each. The broker's
// listener must not require SASL.

let kafka = connect();
// A Metadata request of version 1, for no topics
let request = from_hex("0003 0001 00000001 ffff 00000000");
kafka.send(be_bytes(request.len(), 4) + request);
let reply = kafka.read_bytes(kafka.read_bytes(4).be_int(0, 4));
fact("brokers", reply.be_int(4, 4));
if reply.be_int(reply.len() - 8, 4) < 0 { failed("it knows no controller") } else { passed() }
