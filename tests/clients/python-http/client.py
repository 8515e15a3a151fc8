"""Drives the unmodified nacos-sdk-python 1.x (HTTP). Protocol: ../README.md."""

import ctypes
import json
import multiprocessing
import os
import signal
import sys
import threading
from importlib.metadata import version

import nacos
from nacos.listener import SubscribeListener

lock = threading.Lock()


class Unsupported(Exception):
    pass


def say(**message):
    with lock:
        print("@@ " + json.dumps(message), flush=True)


def text(hosts):
    return sorted(f"{h['ip']}:{h['port']}={json.dumps(h['healthy'])}" for h in hosts)


def dies_with_its_parent():
    """The SDK polls in processes of its own, which would outlive one that is killed."""
    ctypes.CDLL(None).prctl(1, signal.SIGKILL)


def main():
    # A fork server would import this file again, and its children would outlive a killed client.
    multiprocessing.set_start_method("fork")
    os.register_at_fork(after_in_child=dies_with_its_parent)
    server, namespace = sys.argv[1], sys.argv[2]
    login = {"username": os.environ.get("CLIENT_USER"), "password": os.environ.get("CLIENT_PASSWORD")}
    client = nacos.NacosClient(server, namespace=namespace or None, **login)

    def group(command):
        return command.get("group") or "DEFAULT_GROUP"

    def instance(command):
        return {
            "service_name": command["service"],
            "group_name": group(command),
            "ip": command["ip"],
            "port": command["port"],
            # the SDK would send the text None
            "cluster_name": command.get("cluster") or "DEFAULT",
            "ephemeral": command.get("ephemeral", True),
        }

    def register(command):
        return client.add_naming_instance(
            weight=command.get("weight", 1.0), metadata=command.get("metadata"), heartbeat_interval=5, **instance(command)
        )

    def update(command):
        return client.modify_naming_instance(
            weight=command.get("weight"), metadata=command.get("metadata"), **instance(command)
        )

    def deregister(command):
        return client.remove_naming_instance(**instance(command))

    def hosts(command):
        clusters = ",".join(command.get("clusters") or []) or None
        found = client.list_naming_instance(
            command["service"], clusters, group_name=group(command), healthy_only=bool(command.get("healthy"))
        )
        return found["hosts"]

    def subscribe(command):
        def changed(_event, _instance):
            now = hosts(command)
            metadata = {f"{h['ip']}:{h['port']}": h["metadata"] for h in now}
            say(event="change", service=command["service"], hosts=text(now), metadata=metadata)

        # positional: the SDK takes its cache key from the first argument after the interval
        listener = SubscribeListener(fn=changed, listener_name="changed")
        clusters = ",".join(command.get("clusters") or []) or None
        client.subscribe(listener, 1, command["service"], clusters, group_name=group(command))
        return True

    def unsubscribe(command):
        client.unsubscribe(command["service"], "changed")
        return True

    def batch(_command):
        raise Unsupported("nacos-sdk-python 1.x registers one instance at a time")

    def services(_command):
        raise Unsupported("nacos-sdk-python 1.x does not list services")

    def publish(command):
        return client.publish_config(command["config"], "G", command["text"], config_type=command["type"])

    def listen(command):
        def changed(event):
            say(event="config", config=event["data_id"], text=event["content"])

        client.add_config_watcher(command["config"], "G", changed)
        return True

    actions = {
        "register": register,
        "update": update,
        "batch": batch,
        "deregister": deregister,
        "list": lambda command: text(hosts(command)),
        "services": services,
        "subscribe": subscribe,
        "unsubscribe": unsubscribe,
        "publish": publish,
        "read": lambda command: client.get_config(command["config"], "G", no_snapshot=True),
        "remove": lambda command: client.remove_config(command["config"], "G"),
        "listen": listen,
    }
    say(event="started", version=version("nacos-sdk-python"))
    for line in sys.stdin:
        command = json.loads(line)
        try:
            say(id=command["id"], ok=actions[command["do"]](command))
        except Unsupported as why:
            say(id=command["id"], unsupported=str(why))
        except Exception as error:
            say(id=command["id"], error=repr(error))
    client.stop_subscribe()


main()
