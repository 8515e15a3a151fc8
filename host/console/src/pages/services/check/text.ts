import { tr } from '../../../lib/i18n';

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
  ownPort: tr('Check each instance at its own port', '使用实例自己的端口'),
  port: tr('Port to check', '检查端口'),
  byDefault: tr(
    (value: string) => `Default${value && ` (${value})`}`,
    (value) => `默认${value && `（${value}）`}`,
  ),
  notChecked: tr(
    'These instances are ephemeral, and are not checked until you save a check.',
    '这些是临时实例，保存健康检查之后才会被检查。',
  ),
  named: tr(
    (name: string) => `This is the check ${name} from the node’s settings file. Saving overrides it for this cluster.`,
    (name) => `这是节点设置文件中的检查 ${name}。保存后将对此集群覆盖它。`,
  ),
  bound: tr(
    (scope: string) =>
      `The check comes from the binding ${scope}, whose settings are not shown here. Saving overrides it for this cluster.`,
    (scope) => `此检查来自绑定 ${scope}，这里不显示它的设置。保存后将对此集群覆盖它。`,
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
  notCompared: tr(
    'This member runs an older release, and does not compare the verdicts.',
    '此节点的版本较旧，无法比较检查结果。',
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
};
