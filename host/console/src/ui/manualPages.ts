export interface ManualEntry {
  title: [english: string, chinese: string];
  /** The page's path in the built manual, without `.html`. */
  path: string;
  translation?: string;
}

export const MANUAL_PAGES = {
  index: { title: ['Contents', '目录'], path: 'index', translation: 'README.zh-CN' },
  connecting: {
    title: ['Connect an application', '接入应用'],
    path: 'applications/connecting',
    translation: 'zh-CN/connecting',
  },
  healthChecks: {
    title: ['Health checks', '健康检查'],
    path: 'operations/health-checks',
    translation: 'zh-CN/health-checks',
  },
  migration: {
    title: ['Migrate from Nacos', '从 Nacos 迁移'],
    path: 'operations/migrating-from-nacos',
    translation: 'zh-CN/migrating-from-nacos',
  },
  clientLogins: { title: ['Require clients to log in', '要求客户端登录'], path: 'operations/security' },
  scripts: { title: ['Write a check as a script', '用脚本编写检查'], path: 'operations/script-checks' },
  pluginTutorial: { title: ['Write a plugin', '编写插件'], path: 'sdk/tutorial' },
} satisfies Record<string, ManualEntry>;
