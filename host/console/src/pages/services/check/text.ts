import { counted, plural, tr } from '../../../lib/i18n';

export const faultNames: Partial<Record<string, string>> = {
  'closed-port': tr('Closed port', '端口关闭'),
  silence: tr('Silence', '无响应'),
  'status-500': tr('Status 500', '状态码 500'),
  'empty-body': tr('Empty body', '响应体为空'),
  'cut-off': tr('Cut-off response', '响应被截断'),
  closes: tr('Hang-up', '连接被关闭'),
  noise: tr('Random bytes', '返回乱码'),
  unreachable: tr('No route', '网络不可达'),
  'times-out': tr('Connect timeout', '连接超时'),
};

export const t = {
  cluster: tr('Cluster', '集群'),
  type: tr('Check', '检查类型'),
  noCheck: tr('NONE: do not check', 'NONE：不检查'),
  port: tr('Port to check', '检查端口'),
  byDefault: tr(
    (value: string) => `Default${value && ` (${value})`}`,
    (value) => `默认${value && `（${value}）`}`,
  ),
  notChecked: tr(
    'These instances are ephemeral, and are not checked until you save a check.',
    '这些是临时实例，保存健康检查之后才会被检查。',
  ),
  showBindings: tr('Show bindings', '查看绑定'),
  forbidden: tr(
    (keys: string[]) => `Only an administrator can save a check that uses these settings: ${keys.join(', ')}.`,
    (keys) => `只有管理员才能保存使用以下设置的检查：${keys.join('、')}。`,
  ),
  hideFailing: tr(
    'Hide failing instances from clients while another one passes',
    '只要还有实例通过检查，就不向客户端下发失败的实例',
  ),
  batches: tr('Also probe instances that are registered in a batch', '同时检查批量注册的实例'),
  restore: tr('Restore previous check', '恢复上一个检查'),
  notKept: tr(
    (cause: string) =>
      `The check is saved, but may be removed once the service has no instances. Save it again. ${cause}`,
    (cause) => `健康检查已保存，但服务没有实例后可能被删除。请再次保存。${cause}`,
  ),
  restored: tr('The previous check is restored', '已恢复上一个检查'),
  more: tr('More settings', '更多设置'),
  save: tr('Save check', '保存检查'),
  saveFor: tr(
    (cluster: string) => `Save for cluster ${cluster}`,
    (cluster) => `保存到集群 ${cluster}`,
  ),
  test: tr('Test now', '立即测试'),
  testText: tr(
    'Probes the instances with these settings and with the saved ones. Nothing is saved, and no health changes.',
    '分别用当前设置和已保存的设置检查各实例，不会保存，也不会改变健康状态。',
  ),
  noInstance: tr('Add an instance to this cluster to test the check.', '此集群有实例之后才能测试。'),
  changes: tr(
    (changed: number, probed: number) => `${changed} of ${probed} verdicts would change.`,
    (changed, probed) => `${probed} 个检查结果中有 ${changed} 个会改变。`,
  ),
  notProbed: tr(
    (count: number) => `${count} more instances were not probed.`,
    (count) => `另有 ${count} 个实例未检查。`,
  ),
  faults: tr('If the instance breaks', '实例故障时的结果'),
  faultsText: tr(
    'These faults are simulated. Only a detected fault makes an instance unhealthy.',
    '以下故障是模拟的。只有能发现的故障才会使实例变为不健康。',
  ),
  atStep: tr(
    (step: string) => `At step ${step}`,
    (step) => `第 ${step} 步`,
  ),
  stepFaults: tr(
    (detected: number, all: number) => `Faults of single steps: ${detected} of ${all} detected.`,
    (detected, all) => `单个步骤的故障：共 ${all} 个，能发现 ${detected} 个。`,
  ),
  detected: tr('Detected', '能发现'),
  missed: tr('Not detected', '不能发现'),
  onlyWarns: tr('Only a warning', '仅警告'),
  recipe: tr('Start from a recipe', '从示例开始'),
  ownScript: tr('Your own script', '自己的脚本'),
  recipeNeeds: tr(
    (settings: string[]) => `This recipe also needs the settings below: ${settings.join(', ')}.`,
    (settings) => `此示例还需要下方的设置：${settings.join('、')}。`,
  ),
  now: tr('Now', '当前'),
  wouldBe: tr('Would be', '保存后'),
  same: tr('Unchanged', '不变'),
  unchecked: tr('Not checked', '未检查'),
  scriptHint: tr(
    'Rhai, such as http_get("/health").status == 200. Press Esc, then Tab to leave the editor.',
    'Rhai 脚本，例如 http_get("/health").status == 200。先按 Esc 再按 Tab 可离开编辑器。',
  ),
  invalid: tr('The settings are not valid, so the check did not run.', '设置无效，未执行检查。'),
  likelyMistakes: tr('The check may not do what you mean:', '此检查的行为可能与预期不符：'),
  savedMistakes: tr('The saved check may not do what you mean:', '已保存的检查的行为可能与预期不符：'),
  notValidated: tr('The saved check could not be validated:', '无法校验已保存的检查：'),
  interval: tr('Interval (ms)', '检查间隔（毫秒）'),
  timeout: tr('Timeout (ms)', '超时（毫秒）'),
  fall: tr('Failures until unhealthy', '连续失败几次判为不健康'),
  rise: tr('Passes until healthy', '连续通过几次判为健康'),
  timingHint: tr(
    'An empty field uses the value shown, from the node’s settings.',
    '留空则使用所显示的值，它来自节点的设置。',
  ),
  timingHintOfScope: tr(
    'An empty field uses the value shown. A rule in the node’s settings may give some services another.',
    '留空则使用所显示的值。节点设置中的规则可能为部分服务指定其他值。',
  ),
  ownPort: tr('That of the instance', '实例自己的端口'),
  portKey: tr('Port from the metadata key', '从元数据键读取端口'),
  portKeyHint: tr(
    'Such as management.port, for the instances that have it.',
    '例如 management.port，仅对带有该键的实例生效。',
  ),
  allowEmpty: tr(
    'Hide failing instances even if none of their service passes',
    '即使服务中没有实例通过检查，也摘除失败的实例',
  ),
  readiness: tr('Hold new instances back until their first pass', '新实例首次通过检查后才下发'),
  thresholdHint: tr('From 0 to 1, for services without their own.', '0 到 1，用于未单独设置阈值的服务。'),
  replaces: tr('This replaces the binding that the scope already has.', '此范围已有绑定，将被替换。'),
  named: tr(
    (name: string) => `This is the check ${name} from the node’s settings file.`,
    (name) => `这是节点设置文件中的检查 ${name}。`,
  ),
  bound: tr(
    (scope: string) => `This check comes from the binding “${scope}”.`,
    (scope) => `此检查来自绑定“${scope}”。`,
  ),
  force: tr('Save anyway', '仍然保存'),
  moved: tr(
    'A binding or the service’s own check was added or removed meanwhile. Reload the page.',
    '在此期间，绑定或服务自己的检查被添加或移除了。请刷新页面。',
  ),
  enterAgain: tr(
    'This value is hidden, so it cannot be copied to the new binding. Enter it again.',
    '此值已隐藏，无法复制到新的绑定。请重新输入。',
  ),
  notCopied: tr(
    (keys: string[]) => `Enter the hidden settings again first: ${keys.join(', ')}. Nothing was saved.`,
    (keys) => `请先重新输入已隐藏的设置：${keys.join('、')}。未保存任何内容。`,
  ),
  summary: tr('What a save changes', '保存后的变化'),
  savesNewBinding: tr(
    'Saving binds the check to this scope. It probes the instances first, for up to 20 s.',
    '保存会将检查绑定到此范围。保存前会先检查各实例（最长 20 秒）。',
  ),
  savesBinding: tr(
    (scope: string) => `Saving changes the binding “${scope}”.`,
    (scope) => `保存会修改绑定“${scope}”。`,
  ),
  savesCopy: tr(
    (scope: string) =>
      `Saving creates the binding “${scope}”, and keeps the settings that you did not change. Later changes of the wider binding will not apply to it.`,
    (scope) => `保存会创建绑定“${scope}”，并保留你未修改的设置。之后对原绑定的修改不再对它生效。`,
  ),
  savesOwn: tr(
    (cluster: string) => `Saving changes the check of cluster ${cluster}.`,
    (cluster) => `保存会修改集群 ${cluster} 的检查。`,
  ),
  savesFirst: tr(
    (cluster: string) => `Saving gives cluster ${cluster} its own check, which takes precedence over bindings.`,
    (cluster) => `保存会为集群 ${cluster} 设置自己的检查，它优先于绑定。`,
  ),
  savesOverNamed: tr(
    (cluster: string, name: string) =>
      `Saving replaces the check ${name} for cluster ${cluster}. Its settings are not shown here, and are not kept.`,
    (cluster, name) => `保存会为集群 ${cluster} 替换检查 ${name}。它的设置不在此显示，也不会保留。`,
  ),
  change: tr(
    (label: string, before: string, after: string) => `${label}: ${before} → ${after}`,
    (label, before, after) => `${label}：${before} → ${after}`,
  ),
  replaced: tr(
    (label: string) => `${label}: new value`,
    (label) => `${label}：新的值`,
  ),
  cleared: tr(
    (label: string) => `${label}: removed`,
    (label) => `${label}：已移除`,
  ),
  otherDefaults: tr('The default interval and timeout change too', '默认的检查间隔和超时也会改变'),
  on: tr('On', '开'),
  off: tr('Off', '关'),
};

export const comparison = {
  wouldFail: tr(
    (count: number) => `${plural(count, 'healthy instance')} would fail.`,
    (count) => `${count} 个健康实例将检查失败。`,
  ),
  passing: tr(
    (passing: number, covered: number) => `${passing} of ${plural(covered, 'instance')} passed.`,
    (passing, covered) => `${covered} 个实例中有 ${passing} 个通过。`,
  ),
  exempted: tr(
    (count: number) => `${plural(count, 'instance')} would not be checked.`,
    (count) => `${count} 个实例将不被检查。`,
  ),
  coversNothing: tr(
    'The binding covers no instance now, so its check was not tried.',
    '此绑定目前不覆盖任何实例，因此未执行检查。',
  ),
  changes: tr('Changes', '变化'),
  more: counted('more services are not listed.', '服务未列出。'),
  failing: counted('would fail', '将失败'),
  recovering: counted('would recover', '将恢复'),
  inconclusive: counted('without a verdict', '没有结论'),
  notProbed: counted('not probed in time', '未能及时检查'),
  copied: counted('copied from another registry, and not checked', '复制自其他注册中心，不会被检查'),
  overridden: counted('with another check', '使用其他检查'),
};
