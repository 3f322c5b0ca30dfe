// The page of memsqs in Chromium: people do something on the page, and the SDK sees the result.
// If MEMSQS_SCREENSHOTS names a folder, the tests put screenshots there.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { after, before, test } from "node:test";
import { SNS } from "@aws-sdk/client-sns";
import { SQS } from "@aws-sdk/client-sqs";
import axe from "axe-core";
import { chromium } from "playwright-core";

const endpoint = process.env.MEMSQS_CONSOLE_ENDPOINT;
const sqs = new SQS({ endpoint });
let browser;
let page;
const problems = []; // that the console of the browser shows
const findings = []; // of axe-core

before(async () => {
  const executablePath = execFileSync("sh", ["-c", "command -v chromium"], { encoding: "utf8" }).trim();
  const args = ["--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync"];
  browser = await chromium.launch({ executablePath, args });
  page = await browser.newPage();
  page.setDefaultTimeout(20_000);
  page.on("console", (message) => problems.push(message.text()));
  page.on("pageerror", (error) => problems.push(String(error)));
  page.on("request", (request) => request.url().startsWith("http://127.0.0.1:") || request.url().startsWith("data:") || problems.push(request.url()));
});
after(() => browser.close());

const create = async (QueueName, Attributes) => (await sqs.createQueue({ QueueName, Attributes })).QueueUrl;
const stats = async (name) => (await fetch(`${endpoint}/_memsqs/stats?queue=${name}`)).json();
const click = (name) => page.getByRole("button", { name, exact: true }).click();
const menu = (name) => page.locator("summary", { hasText: name }).click();
const sees = (text) => page.getByText(text).first().waitFor();
const open = (queue) => page.goto(`${endpoint}/_memsqs/?queue=${queue}`);
const rows = () => page.locator(".messages tbody tr");
const follow = async (name) => {
  await page.getByRole("link", { name, exact: true }).click();
  await page.waitForLoadState();
};
const search = async (text, label = "Search") => {
  await page.getByLabel(label, { exact: true }).fill(text);
  await click("Search");
  await page.waitForLoadState();
};
const refresh = () => page.evaluate("update()"); // as the page does every two seconds
const advance = (duration) => fetch(`${endpoint}/_memsqs/`, { method: "POST", body: new URLSearchParams({ action: "advance", duration }) });

// publishTo sends a message to a queue through a new topic.
async function publishTo(QueueUrl, Name) {
  const sns = new SNS({ endpoint });
  const { TopicArn } = await sns.createTopic({ Name });
  const { Attributes } = await sqs.getQueueAttributes({ QueueUrl, AttributeNames: ["QueueArn"] });
  await sns.subscribe({ TopicArn, Protocol: "sqs", Endpoint: Attributes.QueueArn });
  await sns.publish({ TopicArn, Message: "welcome" });
}

// check checks that a view needs no horizontal scrolling on any screen. It also collects the serious
// and critical findings of axe-core, light and dark.
async function check(name) {
  await page.waitForLoadState();
  await page.evaluate(axe.source);
  await page.evaluate("window.resume = update; update = () => {}; null"); // axe-core needs a page that keeps still
  for (const [look, width] of [["narrow", 360], ["dark", 1060], ["wide", 1280]]) {
    await page.setViewportSize({ width, height: 900 });
    await page.emulateMedia({ colorScheme: look === "dark" ? "dark" : "light" });
    if (process.env.MEMSQS_SCREENSHOTS) await page.screenshot({ path: join(process.env.MEMSQS_SCREENSHOTS, `${name}-${look}.png`), caret: "initial", fullPage: look === "narrow" });
    assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${name}, ${look}`);
    if (look === "narrow") continue; // axe-core is slow
    const { violations, passes } = await page.evaluate("axe.run({ preload: false, resultTypes: ['violations'] })");
    assert.ok(passes.some(({ id }) => id === "color-contrast"), "axe-core has seen no text");
    for (const { id, impact, nodes } of violations) {
      if (impact === "serious" || impact === "critical") findings.push(`${name}, ${look}: ${id} at ${nodes[0].html}`);
    }
  }
  await page.evaluate("update = resume; null");
}

const scratch = mkdtempSync(join(tmpdir(), "memsqs-page-"));
after(() => rmSync(scratch, { recursive: true }));

// startService starts testdata/pageservice, with a file that belongs to the test.
async function startService(t, ...flags) {
  const child = spawn(process.env.MEMSQS_PAGE_SERVICE, ["-file", join(scratch, `${t.name}.db`), ...flags], { stdio: ["ignore", "pipe", "inherit"] });
  const exited = once(child, "exit");
  const kill = async () => {
    await page.goto("about:blank").finally(() => child.kill("SIGKILL")); // an open page would report failed updates
    await exited;
  };
  t.after(kill);
  for await (const url of createInterface(child.stdout)) {
    const call = async (path, body) => (await fetch(url + path, { method: "POST", body: JSON.stringify(body) })).text();
    return { url, kill, call };
  }
  assert.fail("the service has not started");
}

test("the first page has no queues yet", async () => {
  await page.goto(endpoint);
  await sees("There are no queues yet");
  await check("empty");
});

test("people find a stuck message and the reason", async () => {
  const QueueUrl = await create("stuck", { VisibilityTimeout: "60" });
  await sqs.sendMessage({ QueueUrl, MessageBody: '{"order":17}' });
  await sqs.receiveMessage({ QueueUrl }); // by a program that fails
  await page.goto(endpoint);
  await page.getByRole("rowheader", { name: "stuck" }).getByRole("link").click();
  await click("Why does my receive return nothing?");
  await sees("A receive returns nothing, because all messages are delayed or in flight.");
  await check("explanation");
  await page.getByRole("link", { name: "order" }).click();
  await sees("If it does not delete it within 1 min, the message becomes visible again.");
  assert.equal(await page.locator("pre").textContent(), '{\n  "order": 17\n}');
  await check("in-flight");

  await menu(/^\d{4}-/);
  await page.getByLabel("Advance by").fill("1 min");
  await check("clock");
  await click("Advance the clock");
  await sees("Visible again: not deleted in time");
  assert.equal((await stats("stuck")).Visible, 1);
});

test("people find the message that blocks a group, and send it again", async () => {
  const QueueUrl = await create("blocked.fifo", { FifoQueue: "true", VisibilityTimeout: "0" });
  for (const MessageBody of ["gift", "book"]) await sqs.sendMessage({ QueueUrl, MessageBody, MessageGroupId: "ben", MessageDeduplicationId: MessageBody });
  for (let i = 0; i < 5; i++) await sqs.receiveMessage({ QueueUrl, VisibilityTimeout: i < 4 ? 0 : 60 });
  await page.goto(endpoint);
  await sees("(group ben) has been received 5 times and never deleted. It blocks 1 message of its group.");
  await open("blocked.fifo");
  await check("blocked-group");
  await page.getByRole("link", { name: "Waits for its group" }).click();
  await sees("A receiver has the message.");
  await page.getByRole("link", { name: "Edit and send again…" }).click();
  await page.getByLabel("Body").fill("gift card");
  await check("edit");
  await click("Send the message");
  await sees("The message has been sent.");
  await page.getByPlaceholder("Search messages").fill("ben");
  await click("Search");
  await page.getByRole("link", { name: "gift card" }).waitFor();
  await sqs.purgeQueue({ QueueUrl });
});

test("the next call fails", async () => {
  const QueueUrl = await create("failing");
  await open("failing");
  await menu("Simulate a failure…");
  await page.getByLabel("Operation").selectOption("SendMessage");
  await check("simulate");
  await click("Fail the next call");
  await sees("The next SendMessage will fail.");
  const client = new SQS({ endpoint, maxAttempts: 1 });
  await assert.rejects(client.sendMessage({ QueueUrl, MessageBody: "a" }), { name: "InternalError" });
  await client.sendMessage({ QueueUrl, MessageBody: "a" });
});

test("the numbers change by themselves", async () => {
  const QueueUrl = await create("live");
  await open("live");
  await sees("There are no messages here.");
  await sqs.sendMessage({ QueueUrl, MessageBody: "from the SDK" });
  await sees("from the SDK");
  await click("Live");
  await sqs.purgeQueue({ QueueUrl });
  await page.waitForTimeout(3000);
  assert.equal(await page.getByText("from the SDK").count(), 1);
  await click("Paused");
  await sees("There are no messages here.");
});

test("people send, redrive and purge", async () => {
  const dead = await create("page-dead.fifo", { FifoQueue: "true" });
  const { Attributes } = await sqs.getQueueAttributes({ QueueUrl: dead, AttributeNames: ["QueueArn"] });
  const QueueUrl = await create("page.fifo", { FifoQueue: "true", VisibilityTimeout: "0", RedrivePolicy: JSON.stringify({ deadLetterTargetArn: Attributes.QueueArn, maxReceiveCount: 1 }) });
  await open("page.fifo");
  await menu("Send…");
  await page.getByLabel("Body").fill("two\nlines");
  await page.getByLabel("Message group").fill("g");
  await page.getByLabel("Attributes").fill("colour=red");
  await click("Send the message");
  await sees("The message has been sent.");
  await page.reload(); // does not send it again
  const { Messages } = await sqs.receiveMessage({ QueueUrl, MessageAttributeNames: ["All"] });
  assert.deepEqual([Messages.length, Messages[0].Body, Messages[0].MessageAttributes.colour.StringValue], [1, "two\nlines", "red"]);
  await sqs.receiveMessage({ QueueUrl });
  assert.equal((await stats("page-dead.fifo")).Messages, 1);

  await open("page-dead.fifo");
  await menu("Redrive…");
  await check("redrive");
  await click("Move the messages");
  await sees("1 message moved.");
  assert.equal((await stats("page.fifo")).Messages, 1);

  await open("page.fifo");
  await menu("Purge…");
  await check("purge");
  await click("Delete all messages");
  await sees("All messages have been deleted.");
  assert.equal((await stats("page.fifo")).Messages, 0);
});

test("people make a message visible, and delete it", async () => {
  const QueueUrl = await create("by-hand");
  await sqs.sendMessage({ QueueUrl, MessageBody: "17" });
  await open("by-hand");
  await page.getByRole("link", { name: "17" }).click();
  await sees("The message is visible, but no receive is waiting for one.");
  await sqs.receiveMessage({ QueueUrl });
  await click("Make visible now"); // appears by itself
  await sees("The message is visible.");
  assert.equal((await stats("by-hand")).Visible, 1);
  await menu("Delete…");
  await check("delete");
  await sqs.receiveMessage({ QueueUrl });
  await sees("A receiver has the message.");
  assert.equal(await page.locator("#receives").textContent(), "2");
  await click("Delete the message"); // the menu is still open
  await sees("The message has been deleted.");
  await check("gone");
  assert.equal((await stats("by-hand")).Messages, 0);
});

test("going back to a list that has shifted selects no other message", async () => {
  const QueueUrl = await create("shifting");
  const send = (MessageBody) => sqs.sendMessage({ QueueUrl, MessageBody });
  for (const body of ["first", "junk", "precious"]) await send(body);
  for (const box of [rows().nth(1).getByRole("checkbox"), page.getByLabel("Select this page")]) {
    await open("shifting");
    await box.check();
    await rows().first().locator(".body a").click();
    await page.locator("#history").waitFor();
    const { Messages } = await sqs.receiveMessage({ QueueUrl });
    await sqs.deleteMessage({ QueueUrl, ReceiptHandle: Messages[0].ReceiptHandle });
    const { MessageId } = await send("new");
    await page.goBack();
    await page.getByLabel(`Select ${MessageId}`).waitFor();
    await menu("Delete selected…");
    assert.equal(await page.getByRole("checkbox", { checked: true }).count(), 0);
    await click("Delete the selected messages");
    await sees("no message is selected");
  }
  await sqs.purgeQueue({ QueueUrl });
});

test("the keyboard is enough", async () => {
  const QueueUrl = await create("keyboard");
  for (const MessageBody of ["apple", "pear"]) await sqs.sendMessage({ QueueUrl, MessageBody });
  await open("keyboard");
  await page.keyboard.press("/");
  await page.keyboard.type("pear");
  await page.keyboard.press("Enter");
  await page.waitForURL(/find=pear/);
  assert.equal(await page.getByText("apple").count(), 0);
  await open("keyboard");
  await page.getByRole("link", { name: "pear" }).focus();
  await sqs.sendMessage({ QueueUrl, MessageBody: "plum" });
  await sees("plum"); // after an update, which keeps the focus
  await page.keyboard.press("Enter");
  await page.waitForURL(/message=/);
});

test("hostile texts stay texts", async () => {
  const QueueUrl = await create("hostile");
  const bodies = ["<img src=x onerror=alert(1)><script>alert(2)</script>", "\u202egnp.exe שלום", `{"a":"${"</pre>".repeat(170_000)}"}`];
  for (const MessageBody of bodies) {
    const MessageAttributes = { binary: { DataType: "Binary", BinaryValue: new Uint8Array(256) } };
    const { MessageId } = await sqs.sendMessage({ QueueUrl, MessageBody, MessageAttributes });
    await open("hostile");
    await page.goto(`${endpoint}/_memsqs/?queue=hostile&message=${MessageId}`);
    assert.equal(await page.locator("img, main script").count(), 0);
    const [download] = await Promise.all([page.waitForEvent("download"), page.getByRole("link", { name: "Download" }).click()]);
    const chunks = await (await download.createReadStream()).toArray();
    assert.equal(Buffer.concat(chunks).toString(), MessageBody);
  }
});

test("the page fits on a phone", async () => {
  await page.setViewportSize({ width: 360, height: 700 });
  for (const query of ["", "?queue=stuck", "?queue=hostile", "?queue=stuck&show=events"]) {
    await page.goto(`${endpoint}/_memsqs/${query}`);
    for (const summary of [null, ...(await page.locator("summary").all())]) {
      await summary?.click();
      assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), query);
      await page.keyboard.press("Escape"); // an open menu covers the next one
    }
  }
  await open("stuck");
  await page.getByRole("link", { name: "order" }).click();
  await page.getByRole("link", { name: "Edit and send again…" }).click();
  await sees("The original message stays in the queue stuck.");
  await page.waitForFunction(() => document.getElementById("send").getBoundingClientRect().bottom <= innerHeight);
});

test("a failed job shows its error and its next attempt, even after a crash", async (t) => {
  let service = await startService(t);
  await service.call("/send/invoice", { order: 17, error: "smtp: 451 try again later" });
  await page.goto(service.url);
  await sees("attempt 1 of 5 failed with “smtp: 451 try again later”");
  await page.getByRole("link", { name: '"order":17' }).click();
  await click("Retry now");
  await sees("Attempt 2 of 5 failed. The next one is in 54 min");
  await check("job");
  await service.call("/send/invoice", { order: 18 }); // when it returns, the file has the failure too

  await service.kill();
  service = await startService(t);
  await page.goto(service.url);
  await sees("attempt 2 of 5 failed with “smtp: 451 try again later”. The next one is in 54 min");
  await page.goto(`${service.url}/?queue=mail&show=retrying`);
  await sees("Attempt 2 of 5 failed: smtp: 451 try again later");
  await check("retrying");
});

test("people tell dead letters apart, and retry or delete some", async (t) => {
  let service = await startService(t);
  const ids = [];
  for (let order = 0; order < 9; order++) {
    ids.push(await service.call(order % 2 ? "/send/welcome" : "/send/invoice", { order, error: order < 6 ? "no such mailbox" : "template <b> is missing", permanent: true }));
  }
  await page.goto(service.url);
  await sees("9 dead letters.");
  await check("overview");
  await service.call("/send/invoice", { order: 9, error: "later" });
  await service.kill();
  service = await startService(t, "-consume=false");
  const list = `${service.url}/?queue=mail-dead`;
  await page.goto(list);
  assert.deepEqual(await page.locator(".reasons li").allTextContents(), ["6 no such mailbox", "3 template <b> is missing"]);
  assert.match(await rows().first().innerText(), new RegExp(`no such mailbox\\s+${ids[0]}\\s+invoice\\s+mail\\s`));
  await check("dead-letters");

  await rows().first().locator(".body a").click();
  await sees("The message is a dead letter.");
  await check("dead-letter");
  await click("Retry now");
  await sees("1 message retried.");
  await follow("Moved to mail");
  await sees("The message is visible");
  assert.equal(await page.getByText("dead-letter-reason").count(), 0);

  await page.goto(list);
  for (const id of [ids[1], ids[6]]) await page.getByLabel(`Select ${id}`).check();
  await page.keyboard.press("Enter"); // does nothing
  await refresh(); // keeps the selection
  await click("Retry selected");
  await sees("2 messages retried.");

  await follow("template <b> is missing");
  await page.getByLabel("Select this page").check();
  await menu("Delete selected…");
  await sees("You have selected 2.");
  await check("selected");
  await click("Delete the selected messages");
  await sees("2 messages deleted.");

  await follow("Reason “template <b> is missing” Clear");
  await search("welcome");
  await menu("All 2 in this list…");
  await check("all-that-match");
  await click("Retry them all");
  await sees("2 messages retried.");
  await search('"order": 2');
  await menu("All 1 in this list…");
  await click("Delete them all");
  await sees("1 message deleted.");

  for (const [queue, orders] of [["mail", [9, 0, 1, 6, 3, 5]], ["mail-dead", [4]]]) {
    await page.goto(`${service.url}/?queue=${queue}`);
    assert.deepEqual((await page.locator("td.body a").allTextContents()).map((body) => JSON.parse(body).order), orders);
  }
});

test("people retry exactly one kind, and delete exactly one group", async (t) => {
  const service = await startService(t, "-dead-letters", "20000");
  const other = 'mail & "請求書"';
  const choose = async (column, name) => {
    await page.locator(`[data-label=${column}]`).getByRole("link", { name, exact: true }).first().click();
    await page.waitForLoadState();
  };
  const filters = async () => (await page.locator(".filters span").allTextContents()).join(", ");
  const total = async (query) => {
    await page.goto(`${service.url}/?${new URLSearchParams(query)}`);
    return Number((await page.locator("summary", { hasText: "in this list" }).allTextContents()).join().replace(/\D/g, ""));
  };

  await page.goto(`${service.url}/?queue=jobs-dead`);
  await choose("Kind", "mail");
  await follow("Next →");
  await refresh();
  await menu("All 10 000 in this list…");
  await sees("Change the 10 000 messages of the queue “jobs-dead” of the kind “mail”.");
  await check("one-kind");
  await click("Retry them all");
  await sees("10 000 messages retried. The action covered only messages of the kind “mail”.");
  assert.equal(await filters(), "Kind “mail”");
  assert.deepEqual([await total({ queue: "jobs" }), await total({ queue: "jobs", kind: "mail" })], [10_000, 10_000]);

  await page.goto(`${service.url}/?queue=jobs-dead`);
  await choose("Kind", other);
  await choose("Group", "customer-17");
  await follow("no database and no cache");
  await search("webmail");
  await page.reload();
  await refresh();
  assert.equal(await filters(), `Kind “${other}”, Group “customer-17”, Reason “no database\nand no cache”, Contains “webmail”`);
  await menu("All 25 in this list…");
  await check("all-filters");
  await page.keyboard.press("Escape");
  await follow("Reason “no database and no cache” Clear");
  await follow("Contains “webmail” Clear");
  await follow(`Kind “${other}” Clear`);
  await menu("Purge…");
  await page.locator("#purge-scope").getByText("This action ignores the filters of the list.").waitFor();
  await page.keyboard.press("Escape");
  await menu("All 50 in this list…");
  await click("Delete them all");
  await sees("50 messages deleted.");
  await check("one-group-deleted");
  const left = [];
  for (const group of ["", "customer-17", "customer-170"]) left.push(await total({ queue: "jobs-dead", group }));
  assert.deepEqual(left, [9950, 0, 50]);
});

test("the first page shows the rows of outboxes", async (t) => {
  const service = await startService(t, "-outboxes");
  await page.goto(service.url);
  await sees("Outbox billing Its rows cannot be read");
  await sees("The queue sms has refused 1 row.");
  assert.match(await page.locator(".outboxes tbody").innerText(), /^mail\s+shop\s+1\s+0\s+–\s+0\s+sms\s+shop\s+0\s+0\s+–\s+1$/);
  assert.match(await page.locator(".series tbody").innerText(), /^digest\s+shop\s+in 5 h 5\d min \(.+\)$/);
  await check("outboxes");
});

test("a dead letter that is a copy goes back to its source", async () => {
  const dead = await create("labels-dead");
  const { Attributes } = await sqs.getQueueAttributes({ QueueUrl: dead, AttributeNames: ["QueueArn"] });
  const QueueUrl = await create("labels", { RedrivePolicy: JSON.stringify({ deadLetterTargetArn: Attributes.QueueArn, maxReceiveCount: 3 }) });
  const text = (StringValue) => ({ DataType: "String", StringValue });
  await sqs.sendMessage({ QueueUrl: dead, MessageBody: "label 17", MessageAttributes: { "dead-letter-source": text("labels"), "dead-letter-reason": text("no paper") } });
  await open("labels-dead");
  assert.equal(await rows().locator("[data-label=Source]").innerText(), "labels");
  await check("copied-dead-letter");
  await follow("label 17");
  await click("Retry now");
  await sees("1 message retried.");
  const { Messages: [retried] } = await sqs.receiveMessage({ QueueUrl, MessageAttributeNames: ["All"] });
  assert.deepEqual([retried.Body, retried.MessageAttributes], ["label 17", undefined]);
  for (const url of [QueueUrl, dead]) await sqs.deleteQueue({ QueueUrl: url });
});

test("similar reasons show a real one", async () => {
  const QueueUrl = await create("hooks-dead");
  const hook = (n) => `http://10.0.0.7:8080/hooks/${n}: status 410`;
  for (const StringValue of [hook(17), hook(18), hook(19), "no such customer"]) {
    await sqs.sendMessage({ QueueUrl, MessageBody: "order", MessageAttributes: { "dead-letter-reason": { DataType: "String", StringValue } } });
  }
  await open("hooks-dead");
  assert.deepEqual(await page.locator(".reasons li").allTextContents(), [`3 like ${hook(17)}`, "1 no such customer"]);
  await follow(hook(17));
  await sees(`3 found with a reason like “${hook(17)}”.`);
  assert.equal(await rows().count(), 3);
  await check("similar-reasons");
  await sqs.deleteQueue({ QueueUrl });
});

test("a view of a backlog takes little memory, and a refresh repeats no search", async (t) => {
  const service = await startService(t, "-backlog", "100000");
  const isSmall = async (name, action) => {
    const before = await service.call("/allocated");
    await action();
    const bytes = (await service.call("/allocated")) - before;
    assert.ok(bytes > 0 && bytes < 5 << 20, `${name}: ${bytes} bytes`);
  };
  await page.context().addInitScript(() => location.hash === "#paused" && addEventListener("load", () => document.getElementById("pause").click()));
  for (const query of ["", "queue=backlog&from=99900", "queue=backlog&find=99999", "queue=large", "queue=large&from=150"]) {
    await isSmall(query, () => page.goto(`${service.url}/?${query}#paused`));
    await isSmall(`refresh of ${query}`, refresh);
    if (query) assert.match(await rows().first().innerText(), /order/);
  }
  await page.goto(`${service.url}/?queue=large&find=order+199#paused`); // reads 20 MB
  await isSmall("refresh of a search", refresh);
  assert.equal(await rows().count(), 1);
  await isSmall("one message", () => rows().getByRole("link").click());
});

test("a copy keeps its line breaks and loses the old reason", async () => {
  const QueueUrl = await create("copies");
  const attribute = { DataType: "String", StringValue: "x" };
  const { MessageId } = await sqs.sendMessage({ QueueUrl, MessageBody: "\r\na\r\nb\nc\rd", DelaySeconds: 60, MessageAttributes: { kind: attribute, "dead-letter-reason": attribute } });
  await open(`copies&message=${MessageId}`);
  await follow("Edit and send again…");
  await page.getByLabel("Body").press("Control+End");
  await page.keyboard.type("!");
  assert.equal(await page.locator("#send select:invalid").count(), 1); // the source is unknown
  await check("choose-queue");
  await page.getByLabel("Send to").selectOption("copies");
  await click("Send the message");
  await sees("The message has been sent.");
  const { Messages: [copy] } = await sqs.receiveMessage({ QueueUrl, MessageAttributeNames: ["All"] });
  assert.deepEqual([copy.Body, Object.keys(copy.MessageAttributes)], ["\r\na\r\nb\nc\rd!", ["kind"]]);
});

test("a search finds pasted ids, and JSON from the page", async () => {
  const QueueUrl = await create("pasted");
  await sqs.sendMessage({ QueueUrl, MessageBody: '{"parcel":17,"to":["Main Street",2]}' });
  const { MessageId } = await sqs.sendMessage({ QueueUrl, MessageBody: '{"parcel":17,"to":["Main Street",1]}' });
  await open("pasted");
  await search(`${MessageId} `);
  await rows().getByRole("link").click();
  await page.locator("pre").selectText();
  await page.keyboard.press("Control+C");
  await page.goto(endpoint);
  await page.getByLabel("Search", { exact: true }).press("Control+V");
  await click("Search");
  await sees("1 found.");
  assert.match(await rows().innerText(), /"Main Street",1.*pasted/s);
  await check("search");
});

test("expired messages need attention", async () => {
  const QueueUrl = await create("expiring", { MessageRetentionPeriod: "60" });
  await sqs.sendMessage({ QueueUrl, MessageBody: "too late" });
  await page.goto(`${endpoint}/_memsqs/?name=expiring`);
  await sees("Nothing is stuck");
  await check("calm");
  await page.evaluate("window.online = fetch; fetch = () => Promise.reject(); null");
  await sees("The program does not answer");
  await page.evaluate("fetch = online; null");
  await advance("2m");
  await refresh();
  await sees("1 message expired unhandled. The retention is 1 min.");
  assert.equal(await page.getByText("Nothing is stuck").count(), 0);
  await follow("Show the events");
  await sees("too late");
  await check("expired");
});

test("the other views are accessible", async () => {
  const views = { warnings: "show=warnings", error: "queue=none", "no-queue": "name=none", "no-message": "find=nothing", "found-events": "find=gift&show=events", topic: "queue=fed&show=delayed" };
  const QueueUrl = await create("fed", { DelaySeconds: "60" });
  await publishTo(QueueUrl, "news");
  const long = { DataType: "String", StringValue: "a line of a stack\n".repeat(50) };
  const { MessageId } = await sqs.sendMessage({ QueueUrl: await create("long"), MessageBody: long.StringValue, MessageAttributes: { "dead-letter-reason": long } });
  views["long-texts"] = `queue=long&message=${MessageId}`;
  for (const [name, query] of Object.entries(views)) {
    await page.goto(`${endpoint}/_memsqs/?${query}`);
    await check(name);
  }
});

test("people find their way among 200 queues", async () => {
  await Promise.all(Array.from({ length: 200 }, async (_, i) => sqs.sendMessage({ QueueUrl: await create(`tenant-${i}`), MessageBody: `ticket ${i}.` })));
  await publishTo(await create("tenant-77"), "signups");
  await advance("1m");

  await page.setViewportSize({ width: 1280, height: 900 });
  await page.goto(endpoint);
  assert.ok((await page.locator(".queues").boundingBox()).y < 450);
  await search("tenant", "Filter queues");
  await sees("195 more warnings");
  await follow("Visible");
  assert.equal(await page.getByRole("rowheader").first().textContent(), "tenant-77 Fed by signups");
  await check("queues");
  await search("ticket 123.");
  assert.match(await rows().innerText(), /tenant-123/);
  await open("tenant-77");
  await follow("signups");
  assert.equal(await page.getByRole("rowheader").count(), 1);
});

test("the console shows no errors", () => assert.deepEqual(problems, []));
test("axe-core has no serious finding", () => assert.equal(findings.join("\n"), ""));
