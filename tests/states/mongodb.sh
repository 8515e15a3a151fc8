# shellcheck shell=bash
address() { echo 127.0.0.1:27017; }

member() {
    mkdir -p "$1"
    launch "$1" mongod --bind_ip 127.0.0.1 --port "$2" --dbpath "$1" --replSet shop --nounixsocket --maxConns 60
    await is_listening "$2"
}
mongo() { python_client "import pymongo; pymongo.MongoClient('$(address)', directConnection=True, w=1).$1"; }
start() {
    member server 27017
    member peer 27018
    mongo "admin.command('replSetInitiate', {'_id': 'shop', 'settings': {'electionTimeoutMillis': 4000}, 'members': [
        {'_id': 0, 'host': '127.0.0.1:27017'}, {'_id': 1, 'host': '127.0.0.1:27018', 'priority': 0}]})"
}

can_write() { mongo 'shop.orders.insert_one({})'; }
can_read() { mongo 'shop.orders.find_one()'; }

enter_out_of_connections() { occupy 27017 65; }
enter_locked_for_a_backup() { mongo "admin.command('fsync', lock=True)"; }
leave_locked_for_a_backup() { mongo "admin.command('fsyncUnlock')"; }
enter_without_a_quorum() { freeze peer; }
leave_without_a_quorum() { thaw peer; }
enter_recovering() { freeze peer; await mongo "admin.command('replSetMaintenance', True)"; }
leave_recovering() { mongo "admin.command('replSetMaintenance', False)"; thaw peer; }
enter_starting() { crash peer; crash server; rm -r server; member server 27017; }
