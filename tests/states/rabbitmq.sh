# shellcheck shell=bash
PATH=/usr/lib/rabbitmq/bin:$PATH
export RABBITMQ_NODENAME=rabbit@localhost RABBITMQ_MNESIA_BASE=$PWD/data RABBITMQ_LOG_BASE=$PWD RABBITMQ_LOGS=-
export RABBITMQ_ENABLED_PLUGINS_FILE=$PWD/plugins RABBITMQ_CONFIG_FILE=$PWD/rabbitmq.conf RABBITMQ_CONF_ENV_FILE=/dev/null

address() { echo 127.0.0.1:5672; }

start() {
    echo '[rabbitmq_management].' >plugins
    printf '%s\n' 'default_user = app' "default_pass = $PASSWORD" >rabbitmq.conf
    launch server rabbitmq-server
    await is_listening 5672
    await rabbitmqctl add_user probe "$PASSWORD"
    rabbitmqctl set_user_tags probe monitoring
}

can_publish() {
    python_client "
import pika
channel = pika.BlockingConnection(pika.URLParameters('amqp://app:$PASSWORD@$(address)')).channel()
channel.queue_declare('orders')
channel.confirm_delivery()
channel.basic_publish('', 'orders', b'a')"
}

set_password() { rabbitmqctl change_password probe "$1"; }
enter_out_of_connections() { rabbitmqctl set_vhost_limits '{"max-connections": 0}'; }
leave_out_of_connections() { rabbitmqctl clear_vhost_limits; }
enter_memory_alarm() { rabbitmqctl set_vm_memory_high_watermark 0; }
leave_memory_alarm() { rabbitmqctl set_vm_memory_high_watermark 0.4; }
enter_disk_alarm() { rabbitmqctl set_disk_free_limit 1000000GB; }
leave_disk_alarm() { rabbitmqctl set_disk_free_limit 50MB; }
enter_maintenance_mode() { rabbitmq-upgrade drain; }
leave_maintenance_mode() { rabbitmq-upgrade revive; }
