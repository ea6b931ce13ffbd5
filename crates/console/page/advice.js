// The broker's advice in the console's terms. Its texts are written for the command line, whose options the page does not have.

/** @type {[RegExp, string][]} */
const CONTROLS = [
  [/confirm with --discard, or with \?discard=true in the REST API/g, "tick 'Discard these messages', and try again"],
  [/confirm with --discard/g, 'confirm the loss on its own page'],
  [/use the cascade option/g, "tick 'Delete its incoming and outgoing joins' on its own page"],
  [/run 'postroad (link|bridge) start [^']*'/g, "press 'Clear warning' on the $1s page"],
  [/with 'postroad link create'(, or set allow_missing)?/g, 'on the links page'],
  [/with 'postroad topic create'/g, "with 'New topic' on the topics page"],
  [/with 'postroad (join|subscription) delete'/g, "with the $1's 'Delete' button"],
  [/run 'postroad explain right' for details, or .*? to grant it/g, "it can be granted under 'Users, permissions'"],
  [/(add permissions|restrict it) with --allow( send,receive or 'postroad [^']*')?/g, '$1 with the ticks of this form'],
  [/ with --address/g, ' in the address field'],
  [/that 'postroad link invite' printed/g, "that 'Invite a broker' showed"],
  [/See 'postroad config diff'/g, 'See the configuration page'],
  [/run 'postroad config reload'/g, "press 'Reload the file' on the configuration page"],
  [/run 'postroad undelete' to list them/g, "see 'Recently deleted'"],
  [/see 'postroad (member|site) list'/g, "see the broker's $1s"],
  [/\. Select one with --in/g, ''],
];

/**
 * A refusal, warning or remedy that names the page's own controls. A whole command for a job that the console lacks stays.
 * @param {string} text
 */
export const advice = (text) => CONTROLS.reduce((said, [option, control]) => said.replace(option, control), text);
