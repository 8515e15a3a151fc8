import { tr } from '../../lib/i18n';

/** Texts of approvals. */
export const proposalText = {
  proposal: tr('Proposal', '审批'),
  proposed: tr('Proposed', '待审批内容'),
  waiting: tr('Waiting for approval', '等待审批'),
  none: tr('No change was proposed', '没有待审批的修改'),
  request: tr('Request approval', '申请审批'),
  requestIn: tr(
    (namespace: string) => `Request approval for everyone in ${namespace}`,
    (namespace) => `申请在 ${namespace} 全量发布`,
  ),
  requested: tr(
    (name: string) => `${name} is waiting for approval`,
    (name) => `${name} 正在等待审批`,
  ),
  needed: tr(
    (role: string) => `No client gets it until another user with the role ${role} approves it.`,
    (role) => `需由拥有 ${role} 角色的其他用户批准，此前任何客户端都不会收到。`,
  ),
  otherWriter: tr(
    'No client gets it until another user who may write it approves it.',
    '需由有写权限的其他用户批准，此前任何客户端都不会收到。',
  ),
  signIn: tr('Sign in to request approval.', '请先登录再申请审批。'),
  noBeta: tr(
    'Changes here need approval, and only a change for everyone can be proposed',
    '此处的修改需要审批，而只有全量发布可以申请审批',
  ),
  waitsAlready: tr(
    (user: string) => `A proposal by ${user} is waiting. It ends if this is published.`,
    (user) => `${user} 的申请正在等待审批。发布此草稿后，该申请将失效。`,
  ),
  open: tr('Review the proposal', '查看申请'),
  edit: tr('Edit the proposal', '修改申请'),
  replaced: tr('The proposal was replaced while you were reading it.', '在你查看期间，申请已被替换。'),
  showNew: tr('Show the new proposal', '查看新的申请'),
  approveIn: tr(
    (namespace: string) => `Approve and publish to everyone in ${namespace}`,
    (namespace) => `批准并在 ${namespace} 全量发布`,
  ),
  reject: tr('Reject', '驳回'),
  withdraw: tr('Withdraw', '撤回'),
  reason: tr('Reason', '理由'),
  emergency: tr(
    'This is your own proposal. As an administrator you can approve it with a reason, which the audit log records.',
    '这是你自己的申请。作为管理员，你可以填写理由后自行批准，审计日志会记录此操作。',
  ),
  approvedBy: tr(
    (user: string) => `approved by ${user}`,
    (user) => `${user} 批准`,
  ),
  outcomes: {
    approved: tr(
      (author: string, user: string) => `${user} approved the proposal by ${author}`,
      (author, user) => `${user} 已批准 ${author} 的申请`,
    ),
    aborted: tr(
      (author: string, user: string) =>
        user === author ? `${author} withdrew the proposal` : `${user} rejected the proposal by ${author}`,
      (author, user) => (user === author ? `${author} 已撤回申请` : `${user} 已驳回 ${author} 的申请`),
    ),
    superseded: tr(
      (author: string) => `The proposal by ${author} ended, because the configuration changed`,
      (author) => `配置已变更，${author} 的申请已失效`,
    ),
  },
};
