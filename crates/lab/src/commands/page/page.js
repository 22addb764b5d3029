// Draws the frames that `holdfast page` serves. Texts of the cluster become text nodes only, never markup.
'use strict';

const PAUSE_MS = 300;
const byId = (id) => document.getElementById(id);

// The number of the frame that the slider is at; null follows the present.
let chosen = null;
let requests = 0;
let canInject = false;

function element(tag, classes, ...children) {
  const made = document.createElement(tag);
  made.className = classes;
  made.append(...children.filter(Boolean));
  return made;
}

// Whether two elements have the same tag and attributes. Details stay open once the reader has opened them.
function isSameShell(old, fresh) {
  const shell = old.cloneNode();
  shell.removeAttribute('open');
  return shell.isEqualNode(fresh.cloneNode());
}

// Leaves alone what has not changed: a button that is replaced between press and release loses its click.
function fill(parent, children) {
  children.forEach((child, index) => {
    const old = parent.childNodes[index];
    if (!old) {
      parent.append(child);
    } else if (old.nodeType === Node.ELEMENT_NODE && isSameShell(old, child)) {
      fill(old, [...child.childNodes]);
    } else if (!old.isEqualNode(child)) {
      old.replaceWith(child);
    }
  });
  while (parent.childNodes.length > children.length) parent.lastChild.remove();
}

function button(label, command) {
  const made = element('button', '', label);
  made.dataset.command = command;
  made.title = `holdfast fault ${command}`;
  return canInject && made;
}

function card(frame, name, status, isWell, pods) {
  const faults = frame.faults.filter((fault) => fault.targets.includes(name));
  const has = (kind) => faults.some((fault) => fault.kind === kind);
  const isCut = faults.some((fault) => fault.isCut);
  const isDown = has('kill') || has('shutdown');
  const buttons = [
    isCut ? button('heal', `heal ${name}`) : button('cut', `partition ${name}`),
    isDown ? button('start', `restart ${name}${has('shutdown') ? ' --new-boot' : ''}`) : button('kill', `kill ${name}`),
    !isDown && (has('pause') ? button('resume', `resume ${name}`) : button('pause', `pause ${name}`)),
    pods && button('reboot', `restart ${name} --new-boot`),
  ];
  const made = element('section', 'column',
    element('div', isCut ? 'link cut' : 'link', isCut && '✂ cut'),
    element('div', isDown || has('pause') ? 'card down' : 'card',
      element('h3', '', name, element('span', isWell ? 'good' : 'faint', status)),
      element('div', 'buttons', ...buttons),
      element('div', '', ...faults.map((fault) => element('p', 'bad', fault.text))),
      element('div', '', ...(pods ?? []).map(pod))));
  made.id = name;
  return made;
}

function pod({ namespace, name, status, isReady, isHeld, reason, exits }) {
  return element('div', `pod ${isHeld ? 'held' : isReady ? 'ready' : ''}`,
    element('h4', '', namespace === 'default' ? name : `${namespace}/${name}`, element('span', '', status)),
    reason && element('p', '', reason),
    exits.length > 0 && element('details', '',
      element('summary', '', 'ways to end it'), ...exits.map((exit) => element('p', 'exit', exit))));
}

function draw(frame) {
  const [leader, term] = frame.leader ?? [];
  fill(byId('servers'), frame.servers.map((name) =>
    card(frame, name, name === leader ? `leader, term ${term}` : '', name === leader)));
  const podsOf = (node) => frame.pods.filter((one) => one.node === node)
    .sort((one, other) => one.name.localeCompare(other.name, 'en', { numeric: true }));
  const nodes = frame.nodes.map(([name, status]) => card(frame, name, status, status === 'Ready', podsOf(name)));
  if (podsOf('').length > 0) {
    nodes.push(element('section', 'column', element('div', 'link none'),
      element('div', 'card', element('h3', '', 'without a node'), ...podsOf('').map(pod))));
  }
  fill(byId('nodes'), nodes);
  const faults = frame.faults.map(({ id, text, by }) =>
    element('li', '', text, by && element('span', 'faint', `by ${by}`), button('end', `heal ${id}`)));
  fill(byId('faults'), faults.length > 0 ? faults : [element('li', 'faint', 'none')]);
  fill(byId('events'), frame.events.reverse().map(({ revision, type, object, message }) =>
    element('li', '', element('span', 'faint', String(revision)), element('b', '', type), element('span', '', object),
      element('span', 'message', message))));
  const notes = [
    frame.problem,
    !leader && 'No server leads.',
    frame.pods.length < frame.podCount && `${frame.pods.length} of ${frame.podCount} pods are shown.`,
  ];
  byId('problem').textContent = notes.filter(Boolean).join(' ');
}

async function refresh() {
  const request = ++requests;
  try {
    const { isLive, takesFaults, first, last, number, frame } = await (await fetch(`frame?${chosen ?? ''}`)).json();
    if (request !== requests || !frame) return;
    const isPresent = isLive && chosen === null;
    canInject = takesFaults && isPresent;
    Object.assign(byId('slider'), { min: first, max: last, value: number });
    byId('time').textContent = isPresent ? 'live' : frame.time;
    byId('now').hidden = !isLive;
    byId('now').disabled = isPresent;
    byId('form').hidden = !canInject;
    draw(frame);
  } catch {
    byId('problem').textContent = '`holdfast page` does not answer.';
  }
}

async function inject(command) {
  const answer = byId('answer');
  try {
    const response = await fetch('fault', { method: 'POST', body: `fault ${command}` });
    answer.className = response.ok ? 'faint' : 'bad';
    answer.textContent = await response.text();
  } catch {
    answer.textContent = '`holdfast page` does not answer.';
  }
}

function choose(number) {
  chosen = number;
  refresh();
}

document.addEventListener('click', ({ target }) => target.dataset.command && inject(target.dataset.command));
byId('slider').addEventListener('input', ({ target }) => choose(target.valueAsNumber));
byId('now').addEventListener('click', () => choose(null));
byId('form').addEventListener('submit', (event) => {
  event.preventDefault();
  inject(byId('command').value);
});
(async () => {
  for (;;) {
    await refresh();
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
  }
})();
