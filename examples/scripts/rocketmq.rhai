// rocketmq.rhai
// A RocketMQ broker
//
// The broker must not require an ACL signature.

// Request 28 asks for the broker's runtime information.
let header = to_json(#{ code: 28, language: "JAVA", version: 0, opaque: 1, flag: 0 }).to_blob();
let broker = connect();
broker.send(be_bytes(header.len() + 4, 4) + be_bytes(header.len(), 4) + header);
let frame = broker.read_bytes(broker.read_bytes(4).be_int(0, 4));
let reply = parse_json(frame.extract(4, frame.be_uint(1, 3)).as_string());
if reply.code == 0 { passed() } else { failed(`code ${reply.code}: ${reply.remark}`) }
