import { counted, plural, tr } from '../../../lib/i18n';

export const t = {
  summary: tr(
    (instances: number, services: number, disabled: number) =>
      `${plural(instances, 'instance')} of ${plural(services, 'service')}, ${disabled || 'none'} disabled`,
    (instances, services, disabled) => `${services} 个服务的 ${instances} 个实例，${disabled} 个已下线`,
  ),
  service: tr('Service', '服务'),
  port: tr('Port', '端口'),
  state: tr('State', '状态'),
  enabled: tr('Enabled', '已上线'),
  disabledByClient: tr('Disabled by its client', '由客户端下线'),
  elsewhere: tr('Replacements', '可替代的实例'),
  empty: tr('No instance has this address', '此地址没有实例'),
  incomplete: tr(
    'You cannot read all services. The others may have more instances at this address.',
    '你无法查看全部服务，其他服务在此地址可能还有实例。',
  ),
  all: { disable: tr('Drain', '摘流'), enable: tr('Enable all', '全部上线') },
  title: {
    disable: tr(
      (ip: string) => `Drain ${ip}`,
      (ip) => `对 ${ip} 摘流`,
    ),
    enable: tr(
      (ip: string) => `Enable all instances at ${ip}`,
      (ip) => `上线 ${ip} 的全部实例`,
    ),
  },
  effect: {
    disable: tr(
      'Clients stop using them. The drain of an ephemeral instance ends when its address leaves the list.',
      '客户端将不再使用这些实例。临时实例的地址离开列表后，其摘流随之结束。',
    ),
    enable: tr(
      'They return to the state that their clients registered, also those that another user disabled.',
      '这些实例将恢复为客户端注册时的状态，包括由其他用户下线的实例。',
    ),
  },
  untilUndo: tr(
    'Clients stop using them, and any that register on this host later, until you choose Enable all.',
    '客户端将不再使用这些实例以及此后在该主机上注册的实例，直到你选择“全部上线”。',
  ),
  hostDrained: tr(
    (namespace: string) => `This host is drained in ${namespace === '*' ? 'all namespaces' : namespace}`,
    (namespace) => `此主机已在${namespace === '*' ? '所有命名空间' : `命名空间 ${namespace} `}中摘流`,
  ),
  lastInstance: tr('No healthy instance will be left for:', '以下服务将没有健康实例：'),
  noOthers: tr('no other instance', '没有其他实例'),
  unfit: {
    pending: counted('pending', '待检查'),
    failing: counted('failing', '不健康'),
    departing: counted('departing', '即将移除'),
    disabled: counted('disabled', '已下线'),
    zeroWeight: counted('with weight 0', '权重为 0'),
    otherProtocol: counted('with another protocol', '协议不同'),
  },
  force: tr('Drain anyway', '仍然摘流'),
  refused: tr(
    'Refused, because an instance has just lost its last replacement.',
    '操作被拒绝：有实例刚刚失去了最后一个可替代的实例。',
  ),
  forbidden: tr('You may not change this service.', '你无权修改此服务。'),
  copied: tr(
    (source: string) => `Disable it in ${source}.`,
    (source) => `请在 ${source} 中下线。`,
  ),
  left: tr(
    (count: number, details: string) => `Not changed: ${plural(count, 'instance')}. ${details}`,
    (count, details) => `${count} 个实例未修改。${details}`,
  ),
  changedMeanwhile: tr('It registered or changed just now.', '它刚刚注册或发生了变化。'),
};
