// mongodb.rhai
// MongoDB's primary
//
// Reports the role, and needs no login.

let mongodb = connect();
// An OP_MSG with the command {hello: 1, $db: "admin"}
mongodb.send(from_hex("34000000 01000000 00000000 dd070000 00000000 00"));
mongodb.send(from_hex("1f000000 10 68656c6c6f00 01000000 02 24646200 06000000 61646d696e00 00"));
let length = mongodb.read_bytes(4).parse_le_int(0, 4);
let reply = mongodb.read_bytes(length - 4).as_string();
// In BSON, a true boolean is its name and the bytes 0 and 1.
if "isWritablePrimary\x00\x01" in reply { fact("role", "primary"); return passed(); }
if "secondary\x00\x01" in reply { fact("role", "replica"); return passed(); }
failed("it is neither primary nor secondary")
