# shellcheck shell=bash
address() { echo 127.0.0.1:11211; }

serve() { launch server memcached -l 127.0.0.1 -t 1 -c 100 "$@"; }
start() { serve; }

store() {
    python_client "
import os, pymemcache
client = pymemcache.Client('$(address)', default_noreply=False)
for _ in range($1):
    client.set(os.urandom(8).hex(), 'a' * 10000)"
}
can_write() { store 1; }

enter_many_connections() { occupy 11211 60; }
leave_many_connections() { crash idle; }
enter_out_of_connections() { occupy 11211 100; }
enter_out_of_memory_without_eviction() { restart -m 2 -M; await prints 'out of memory' store 1000; }
leave_out_of_memory_without_eviction() { restart; }
