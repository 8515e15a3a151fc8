import { plural, tr } from '../../lib/i18n';

const by = (en: (user: string) => string, zh: (user: string) => string): typeof en => tr(en, zh);

/** Texts of changes and their approval. */
export const proposalText = {
  proposal: tr('Proposal', '申请'),
  proposals: tr('Proposals', '审批'),
  waiting: tr('Waiting for approval', '等待审批'),
  waitingCount: tr(
    (count: number) => `${plural(count, 'proposal is', 'proposals are')} waiting for approval`,
    (count) => `${count} 个申请正在等待审批`,
  ),
  forYou: tr('Waiting for you', '待你审批'),
  forYouCount: tr(
    (count: number) => `${count ? plural(count, 'proposal is', 'proposals are') : 'No proposal is'} waiting for you`,
    (count) => (count ? `${count} 个申请待你审批` : '没有待你审批的申请'),
  ),
  ended: tr('Ended', '已结束'),
  endedHint: tr(
    'An ended proposal keeps its text until its history expires.',
    '已结束的申请在历史记录过期前都会保留内容。',
  ),
  none: tr('No change was proposed', '没有申请'),
  noneWaiting: tr('Nothing is waiting for approval', '没有等待审批的申请'),
  noneEnded: tr('No proposal has ended', '没有已结束的申请'),
  emptyHint: tr(
    'Where an approval rule applies, a change of configurations waits here for a second person.',
    '在适用审批规则的范围内，配置的变更会在这里等待他人审批。',
  ),
  filter: tr('Filter by name or author', '按名称或申请人筛选'),
  several: tr(
    (first: string, count: number) => `${first} and ${count - 1} more`,
    (first, count) => `${first} 等 ${count} 个配置`,
  ),
  author: tr('Author', '申请人'),
  removedAuthor: by(
    (user) => `${user} (removed)`,
    (user) => `${user}（已删除）`,
  ),
  loggedOutAuthor: by(
    (user) => `${user} (logins ended)`,
    (user) => `${user}（已强制登出）`,
  ),
  state: tr('State', '状态'),
  proposedAt: tr('Proposed', '申请时间'),
  states: {
    waiting: tr('Waiting', '待审批'),
    approved: tr('Approved', '已批准'),
    rejected: tr('Rejected', '已驳回'),
    withdrawn: tr('Withdrawn', '已撤回'),
    replaced: tr('Replaced', '已替换'),
    superseded: tr('Superseded', '已失效'),
  },
  outcomes: {
    approved: by(
      (user) => `Approved by ${user}`,
      (user) => `${user} 已批准`,
    ),
    rejected: by(
      (user) => `Rejected by ${user}`,
      (user) => `${user} 已驳回`,
    ),
    withdrawn: by(
      (user) => `Withdrawn by ${user}`,
      (user) => `${user} 已撤回`,
    ),
    replaced: by(
      () => 'Its author replaced it with a new proposal',
      () => '申请人已用新的申请替换',
    ),
    superseded: by(
      () => 'A version that it edits has changed',
      () => '它要修改的版本已发生变化',
    ),
  },
  selfApproved: by(
    (user) => `${user} approved their own proposal in an emergency`,
    (user) => `${user} 已紧急自行批准`,
  ),
  approvedBy: by(
    (user) => `approved by ${user}`,
    (user) => `${user} 批准`,
  ),
  approvedInEmergency: tr('self-approved in an emergency', '紧急自行批准'),

  create: tr('Create', '新建'),
  actions: {
    publish: tr('Publish', '发布'),
    promote: tr('Publish the beta to everyone', '灰度转全量'),
    stop: tr('Stop the beta', '停止灰度'),
    delete: tr('Delete', '删除'),
    details: tr('Edit details', '编辑详情'),
  },
  errorsIn: tr(
    (names: string) => `Errors in ${names}`,
    (names) => `${names} 有错误`,
  ),
  conflictsIn: tr(
    (names: string) => `Conflicts with later changes in ${names}`,
    (names) => `${names} 与此后的修改冲突`,
  ),
  mayUndoIn: tr(
    (names: string) => `This may undo later changes of ${names}`,
    (names) => `可能会撤销 ${names} 此后的修改`,
  ),
  noContent: tr('This content is no longer available', '此内容已不可用'),
  removed: tr('That version no longer exists', '该版本已不存在'),
  notLoaded: tr('could not be loaded', '无法加载'),
  editable: tr('you can edit it', '可以编辑'),
  inHistory: tr(
    'The version before this proposal is unknown. The configuration’s history shows what changed.',
    '此申请之前的版本未知，具体变更见配置的历史。',
  ),
  againstCurrent: tr(
    'The version that this was based on is unknown, so it is compared with what is published now.',
    '此申请所基于的版本未知，因此与当前已发布的内容对比。',
  ),
  changedSince: tr('The configuration has changed since this was proposed.', '提交申请后，此配置已发生变化。'),
  applyCount: tr(
    (count: number, namespace: string) => `Apply ${plural(count, 'change')} in ${namespace}`,
    (count, namespace) => `在 ${namespace} 应用 ${count} 项变更`,
  ),
  appliedCount: tr(
    (count: number) => `Applied ${plural(count, 'change')}`,
    (count) => `已应用 ${count} 项变更`,
  ),

  requestIn: tr(
    (namespace: string) => `Request approval for everyone in ${namespace}`,
    (namespace) => `申请在 ${namespace} 全量发布`,
  ),
  requestRestIn: tr(
    (namespace: string) => `Request approval for everyone in ${namespace} who is not in a beta`,
    (namespace) => `申请发布到 ${namespace} 中灰度以外的全部客户端`,
  ),
  requestBetaIn: tr(
    (rule: string, namespace: string) => `Request approval of the beta for ${rule} in ${namespace}`,
    (rule, namespace) => `申请在 ${namespace} 向 ${rule} 发布灰度`,
  ),
  requestCount: tr(
    (count: number, namespace: string) => `Request approval of ${plural(count, 'change')} in ${namespace}`,
    (count, namespace) => `申请在 ${namespace} 中进行 ${count} 项变更`,
  ),
  requestDeletion: tr('Request approval of the deletion', '申请删除'),
  requested: tr('Your proposal is waiting for approval', '申请已提交，正在等待审批'),
  needed: tr(
    (role: string) => `No client gets it until another user with the role ${role} approves it.`,
    (role) => `需由拥有 ${role} 角色的其他用户批准，此前任何客户端都不会收到。`,
  ),
  deletionNeeds: tr(
    (role: string) => `Nothing is deleted until another user with the role ${role} approves it.`,
    (role) => `需由拥有 ${role} 角色的其他用户批准，此前不会删除任何配置。`,
  ),
  otherUser: tr('No client gets it until another user approves it.', '需由其他用户批准，此前任何客户端都不会收到。'),
  signIn: tr('Sign in to request approval.', '请先登录再申请审批。'),
  waitsAlready: by(
    (user) => `A proposal by ${user} is waiting. It ends if this changes the same version first.`,
    (user) => `${user} 的申请正在等待审批。如果此变更先修改了同一版本，该申请将失效。`,
  ),
  open: tr('Review the proposal', '查看申请'),
  again: tr('Edit and propose again', '修改后重新申请'),
  rebased: {
    merged: tr('Merged with what was published since the proposal.', '已合并提交申请后发布的修改。'),
    changed: tr('This discards a change that was published since the proposal.', '此操作会丢弃提交申请后发布的修改。'),
    deleted: tr(
      'The configuration was deleted since the proposal. This creates it again.',
      '提交申请后，此配置已被删除。此操作会重新创建它。',
    ),
    unknown: tr(
      'The version that the proposal was based on is unknown, so nothing was merged. Check that the difference undoes no later change.',
      '此申请所基于的版本未知，因此未做合并。请确认这些差异不会撤销此后的修改。',
    ),
  },
  revert: tr('Revert', '撤销变更'),
  undone: tr('This change has been undone.', '此变更已被撤销。'),
  revertEffect: tr(
    'Restores everything that the proposal changed, in one change. If a job publishes these configurations from Git, revert the commit too.',
    '通过一次变更恢复此申请修改的全部内容。如果这些配置由任务从 Git 发布，请同时撤销对应的提交。',
  ),
  approveIn: tr(
    (namespace: string) => `Approve and publish to everyone in ${namespace}`,
    (namespace) => `批准并在 ${namespace} 全量发布`,
  ),
  approveCount: tr(
    (count: number, namespace: string) => `Approve and apply ${plural(count, 'change')} in ${namespace}`,
    (count, namespace) => `批准并在 ${namespace} 应用 ${count} 项变更`,
  ),
  revealFirst: tr('Reveal the encrypted content before you approve it.', '批准前请先显示加密的内容。'),
  reject: tr('Reject', '驳回'),
  withdraw: tr('Withdraw', '撤回'),
  textIsKept: tr(
    'The proposal ends. Its text is kept, and can be edited and proposed again.',
    '申请将结束。其内容会保留，可以修改后重新申请。',
  ),
  reason: tr('Reason', '理由'),
  emergencyTitle: tr('Approve your own proposal', '批准自己的申请'),
  emergency: tr(
    'As an administrator you can do this in an emergency. The history marks it, and the audit log has your reason.',
    '作为管理员，你可以在紧急情况下这样做。历史会标记此操作，审计日志会记录你的理由。',
  ),
};
