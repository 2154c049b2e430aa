// The commands for a running cluster: what they ask, what answers mean, what people see.
#include <array>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include <doctest/doctest.h>
#include <nlohmann/json.hpp>

#include "server/base/shell_word.h"
#include "server/client/api/endpoints.h"
#include "server/client/commands/command.h"
#include "server/client/terminal/cluster_text.h"
#include "server/client/terminal/text.h"
#include "server/client/terminal/value_text.h"
#include "server/client/values/follow.h"
#include "server/program/command_line.h"

namespace {

using namespace cairn;
using namespace cairn::client;
using server::CommandLineResult;
using server::shell_word;
using Arguments = std::vector<std::string>;
using std::chrono::milliseconds;

CommandLineResult run(const Arguments& arguments,
                      const std::map<std::string, std::string>& environment = {}) {
    return server::parse_command_line(arguments, environment, 2);
}

struct Parsed : Connection {
    CurlRequest request;
};

Parsed parsed(const Arguments& arguments,
              const std::map<std::string, std::string>& environment = {}) {
    const CommandLineResult result = run(arguments, environment);
    CAPTURE(result.err);
    REQUIRE(result.action == CommandLineResult::Action::client);
    const auto& command = dynamic_cast<const ClusterCommand&>(*result.client);
    return {command.connection(), command.curl_request().value_or(CurlRequest())};
}

void check_refused(const Arguments& arguments, const std::string& word) {
    CAPTURE(arguments);
    const CommandLineResult result = run(arguments);
    CHECK(result.action == CommandLineResult::Action::exit);
    CHECK(result.exit_status == exit_usage);
    CHECK(result.out.empty());
    CHECK(result.err.starts_with("cairn: "));
    CHECK(result.err.find('\n') == result.err.size() - 1);
    CHECK_MESSAGE(result.err.find(word) != std::string::npos, result.err);
}

// Method, target and headers as one text.
std::string asked(const Arguments& arguments) {
    const server::HttpQuestion question = parsed(arguments).request.http;
    std::string text = question.method + " " + question.target;
    for (const auto& [name, value] : question.headers) {
        text += "|" + name + ": " + value;
    }
    return !question.body.empty() ? text + "|" + question.body : text;
}

server::HttpReply reply(unsigned status, const std::string& body = "") {
    server::HttpReply made;
    made.may_have_arrived = true;
    made.status = status;
    made.body = body;
    return made;
}

server::HttpReply lost(bool may_have_arrived) {
    server::HttpReply made;
    made.failure = "gone\x1b";
    made.may_have_arrived = may_have_arrived;
    return made;
}

const std::string not_applied = R"({"code":"UNAVAILABLE","outcome":"not_applied","detail":"no\n"})";
const std::string unknown = R"({"code":"TIMEOUT","outcome":"unknown","detail":"late"})";

struct Expected {
    bool again;
    bool unknown;
    int exit_status;
};

void check_verdict(const server::HttpReply& answer, Repeat repeat, bool unknown_before,
                   const Expected& expected) {
    CAPTURE(answer.status);
    CAPTURE(answer.failure);
    CAPTURE(answer.body);
    CAPTURE(static_cast<int>(repeat));
    CAPTURE(unknown_before);
    const Verdict verdict = judge(answer, repeat, unknown_before);
    CHECK(verdict.again == expected.again);
    CHECK(verdict.unknown == expected.unknown);
    CHECK(verdict.exit_status == expected.exit_status);
    CHECK(verdict.reason.empty() == (expected.exit_status == exit_done));
}

}  // namespace

TEST_CASE("client: endpoints come from flags, else from the environment, else there is one") {
    using Endpoints = std::vector<server::Endpoint>;
    CHECK(parsed({"get", "a"}).endpoints == Endpoints{{{"127.0.0.1", 8080}}});
    const std::map<std::string, std::string> environment{{"CAIRN_ENDPOINT", "a:1,b:2"}};
    CHECK(parsed({"get", "a"}, environment).endpoints == Endpoints{{{"a", 1}}, {{"b", 2}}});
    CHECK(parsed({"get", "a", "--endpoint", "c:3,https://d/", "--endpoint=http://[::1]:5"},
                 environment)
              .endpoints == Endpoints{{{"c", 3}}, {{"d", 443}, true}, {{"::1", 5}}});
    CHECK(parsed({"get", "a", "--endpoint", "http://a:1,127.0.0.1:2"}).ambiguous_endpoint == "");
    CHECK(parsed({"get", "a", "--endpoint", "https://a,b:2"}).ambiguous_endpoint == "b:2");
    for (const char* wrong : {"", "a", "a:0", "ftp://a:1", "a:1/v1"}) {
        check_refused({"get", "a", "--endpoint", wrong}, "--endpoint: ");
    }
    CHECK(run({"get", "a"}, {{"CAIRN_ENDPOINT", "x"}}).err.find("CAIRN_ENDPOINT: ") !=
          std::string::npos);
}

TEST_CASE("client: the token is never an argument") {
    const std::string token = "cairn_0123456789012345678901234567890123456789012";
    const Parsed options = parsed({"get", "a", "--ca", "ca.crt", "--token-file", "t"},
                                  {{"CAIRN_TOKEN", token}, {"CAIRN_CA", "other"}});
    CHECK(options.ca == "ca.crt");
    CHECK(options.token_file == "t");
    CHECK(options.token == token);
    const CommandLineResult wrong = run({"get", "a"}, {{"CAIRN_TOKEN", "short secret"}});
    CHECK(wrong.exit_status == exit_usage);
    CHECK(wrong.err.starts_with("cairn: CAIRN_TOKEN: "));
    CHECK(wrong.err.find("secret") == std::string::npos);
    check_refused({"get", "a", "--token", token}, "--token");
    CHECK(judge(reply(401, R"({"detail":"No."})"), Repeat::harmless, false).reason ==
          "No. Set the token with --token-file or CAIRN_TOKEN, or sign in with --user.");
}

TEST_CASE("client: values are taken as they are") {
    for (const char* value :
         {"", "x", "[1,2]", "[]", "{}", "a b", "\"q\"", "%%", "list", "=", "\n"}) {
        CAPTURE(value);
        const Parsed options = parsed({"set", "a", value});
        CHECK(options.request.input_file.empty());
        CHECK(options.request.http.body == value);
    }
    CHECK(parsed({"set", "a", "--", "-5"}).request.http.body == "-5");
    CHECK(parsed({"set", "--", "-a", "--json"}).request.http.target == "/v1/raw/-a");
    CHECK(parsed({"set", "a", "-"}).request.input_file == "-");
    const Parsed file = parsed({"update", "a", "--file", "-"});
    CHECK(file.request.input_file == "-");
    check_refused({"set", "a"}, "VALUE: is missing");
    check_refused({"set", "a", "x", "--file", "f"}, "excludes");
    check_refused({"set", "a", "-x"}, "-- before one that starts with a dash");
}

TEST_CASE("client: what makes no sense is refused before anybody is asked") {
    for (const std::string& name : {std::string(), std::string(4097, 'n')}) {
        check_refused({"get", name}, "is not a valid name");
        check_refused({"watch", name}, "is not a valid name");
    }
    check_refused({"get"}, "NAME");
    check_refused({"history", "a", "b"}, "\"b\"; see cairn history --help");
    check_refused({"get", "a", "--", "b"}, "\"b\"");
    check_refused({"get", "a", "--timeout", "0s"}, "--timeout");
    check_refused({"get", "a", "--timeout", "6m"}, "5m");
    check_refused({"get", "a", "--timeout", "1s", "--timeout", "2s"}, "more than once");
    check_refused({"get", "a", "--after", "4"}, "--wait");
    check_refused({"get", "a", "--consistency", "none"}, "--consistency");
    check_refused({"get", "a", "--min-index", "x"}, "--min-index");
    check_refused({"get", "a", "--output", ""}, "--output");
    check_refused({"set", "a", "x", "--ttl", "soon"}, "--ttl");
    check_refused({"set", "a", "x", "--idempotency-key", "a b"}, "--idempotency-key");
    check_refused({"set", "a", "x", "--index", "4"}, "--index");
    check_refused({"update", "a", "x", "--index", "0"}, "--index");
    check_refused({"update", "a", "x", "--index", "*"}, "--index");
    check_refused({"list", "a", "b"}, "\"b\"");
    check_refused({"members", "add", "0", "a:1"}, "ID");
    check_refused({"members", "add", "4", "a"}, "ADDRESS");
    check_refused({"members", "grow"}, "cairn members --help");
    check_refused({"completion", "csh"}, "csh");
    check_refused({"token", "create", "ci"}, "would allow nothing");
    check_refused({"token", "create", "ci", "--admin", "--certificate", ""}, "--certificate");
    check_refused({"token", "create", "a\n", "--admin"}, "TOKEN-NAME");
    check_refused({"token", "revoke", ""}, "not a valid name");
}

TEST_CASE("client: what commands ask") {
    const std::vector<std::pair<Arguments, std::string>> rows = {
        {{"get", "a/b c%?\xc3\xa4"}, "GET /v1/raw/a/b%20c%25%3F%C3%A4"},
        {{"get", "a", "--json", "--consistency", "local", "--min-index", "7"},
         "GET /v1/values/a?consistency=local&min_index=7"},
        {{"get", "a", "--after", "0", "--wait", "90ms"}, "GET /v1/values/a?after=0&wait=90ms"},
        {{"set", "a", "x", "--ttl", "1.5s", "--create"},
         "PUT /v1/raw/a?ttl=1.5s&lock=false|Content-Type: application/octet-stream|If-None-Match: "
         "*|x"},
        {{"update", "a", "x", "--index", "4", "--idempotency-key", "k"},
         "PUT /v1/raw/a|Content-Type: application/octet-stream|If-Match: \"4\"|Idempotency-Key: k|"
         "x"},
        {{"update", "a", "x"},
         "PUT /v1/raw/a|Content-Type: application/octet-stream|If-Match: *|x"},
        {{"delete", "a"}, "DELETE /v1/values/a"},
        {{"delete", "a", "--index", "4"}, "DELETE /v1/values/a|If-Match: \"4\""},
        {{"list"}, "GET /v1/values?limit=1000"},
        {{"list", "a&b=+", "--limit", "5", "--keys-only"},
         "GET /v1/values?prefix=a%26b%3D%2B&limit=5&keys_only=true"},
        {{"list", "--limit", "5000", "--keys-only"}, "GET /v1/values?limit=1000&keys_only=true"},
        {{"watch", "a"}, "GET /v1/watch/a|Accept: application/x-ndjson"},
        {{"events", "", "--prefix", "--cursor", "7.1"},
         "GET /v1/events/?prefix=true&cursor=7.1|Accept: application/x-ndjson"},
        {{"status"}, "GET /v1/cluster"},
        {{"members"}, "GET /v1/cluster"},
        {{"members", "add", "4", "H:7080", "--learner"},
         "POST /v1/cluster/members|Content-Type: application/json|"
         "{\"id\":4,\"raft\":\"h:7080\",\"learner\":true}"},
        {{"members", "remove", "4"}, "DELETE /v1/cluster/members/4"},
        {{"token", "create", "ci", "--read", "", "--write", "a,b", "--write", "c/", "--ttl", "90d"},
         "POST /v1/tokens|Content-Type: application/json|{\"name\":\"ci\",\"grants\":["
         "{\"prefix\":\"\",\"access\":\"read\"},{\"prefix\":\"a,b\",\"access\":\"write\"},"
         "{\"prefix\":\"c/\",\"access\":\"write\"}],\"ttl\":\"90d\"}"},
        {{"token", "create", "me", "--admin"},
         "POST /v1/tokens|Content-Type: application/json|"
         "{\"name\":\"me\",\"grants\":[{\"access\":\"admin\"}]}"},
        {{"token", "list"}, "GET /v1/tokens"},
        {{"token", "revoke", "00000000000000ab"}, "DELETE /v1/tokens/00000000000000ab"},
        {{"members", "lead", "2"},
         "POST /v1/cluster/leader|Content-Type: application/json|{\"id\":2}"},
    };
    for (const auto& [arguments, expected] : rows) {
        CHECK(asked(arguments) == expected);
    }
}

TEST_CASE("client: what an answer means") {
    for (const unsigned status : {200U, 201U}) {
        for (const Repeat repeat : {Repeat::harmless, Repeat::keyed, Repeat::unsafe}) {
            check_verdict(reply(status), repeat, true, {false, false, exit_done});
        }
    }
    // Nothing was sent: anybody else may be asked.
    check_verdict(lost(false), Repeat::harmless, false, {true, false, exit_unavailable});
    check_verdict(lost(false), Repeat::keyed, false, {true, false, exit_unavailable});
    check_verdict(lost(false), Repeat::unsafe, false, {true, false, exit_unavailable});
    // Something was.
    check_verdict(lost(true), Repeat::harmless, false, {true, false, exit_unavailable});
    check_verdict(lost(true), Repeat::keyed, false, {true, true, exit_unknown});
    check_verdict(lost(true), Repeat::unsafe, false, {false, true, exit_unknown});
    for (const unsigned status : {500U, 502U, 503U, 504U, 507U}) {
        check_verdict(reply(status, not_applied), Repeat::keyed, false,
                      {true, false, exit_unavailable});
        check_verdict(reply(status, not_applied), Repeat::unsafe, false,
                      {true, false, exit_unavailable});
        check_verdict(reply(status, unknown), Repeat::keyed, false, {true, true, exit_unknown});
        check_verdict(reply(status, unknown), Repeat::unsafe, false, {false, true, exit_unknown});
        check_verdict(reply(status, "<html>"), Repeat::keyed, false, {true, true, exit_unknown});
        check_verdict(reply(status, unknown), Repeat::harmless, false,
                      {true, false, exit_unavailable});
    }
    check_verdict(reply(429), Repeat::keyed, false, {true, false, exit_unavailable});
    // What the log decides holds for all attempts with the key; what a node refuses does not.
    for (const bool before : {false, true}) {
        check_verdict(reply(404, R"({"code":"NOT_FOUND"})"), Repeat::keyed, before,
                      {false, false, exit_not_found});
        check_verdict(reply(404), Repeat::keyed, before,
                      {false, before, before ? exit_unknown : exit_refused});
        check_verdict(reply(412, R"({"code":"CONFLICT"})"), Repeat::keyed, before,
                      {false, false, exit_condition});
        check_verdict(reply(412, R"({"code":"ALREADY_EXISTS"})"), Repeat::keyed, before,
                      {false, false, exit_condition});
        check_verdict(reply(412, R"({"code":"NOT_FOUND"})"), Repeat::keyed, before,
                      {false, false, exit_not_found});
        check_verdict(reply(503, not_applied), Repeat::keyed, before,
                      {true, before, before ? exit_unknown : exit_unavailable});
        check_verdict(lost(false), Repeat::keyed, before,
                      {true, before, before ? exit_unknown : exit_unavailable});
        for (const unsigned status : {400U, 401U, 403U, 409U, 413U, 422U, 301U}) {
            check_verdict(reply(status), Repeat::keyed, before,
                          {false, before, before ? exit_unknown : exit_refused});
        }
    }
    check_verdict(reply(304), Repeat::harmless, false, {false, false, exit_condition});
    CHECK(judge(reply(400, R"({"detail":"bad\u001b\nthing"})"), Repeat::harmless, false).reason ==
          "bad\\x1b\\nthing");
    CHECK(judge(lost(true), Repeat::harmless, false).reason == "gone\\x1b");
}

TEST_CASE("client: an attempt leaves time for others") {
    CHECK(attempt_time(milliseconds(10'000), 1) == milliseconds(5'000));
    CHECK(attempt_time(milliseconds(9'000), 3) == milliseconds(3'000));
    CHECK(attempt_time(milliseconds(9'000), 16) == milliseconds(3'000));
    CHECK(attempt_time(milliseconds(600), 3) == milliseconds(500));
    CHECK(attempt_time(milliseconds(90), 3) == milliseconds(90));
    CHECK(attempt_time(milliseconds(300'000), 2) == milliseconds(5'000));
    CHECK(round_pause(0) == milliseconds(50));
    CHECK(round_pause(2) == milliseconds(200));
    CHECK(round_pause(5) == milliseconds(1'000));
    CHECK(round_pause(4'000'000'000U) == milliseconds(1'000));
}

TEST_CASE("client: words for a shell") {
    CHECK(shell_word("a-b/c.d:8080") == "a-b/c.d:8080");
    CHECK(shell_word("") == "''");
    CHECK(shell_word("a b") == "'a b'");
    CHECK(shell_word("$(x)`y`\"\\!") == "'$(x)`y`\"\\!'");
    CHECK(shell_word("it's") == "'it'\\''s'");
    CHECK(shell_word("~") == "'~'");
    CHECK(shell_word("a\nb") == "'a\nb'");
    CHECK(shell_word("?x=1") == "'?x=1'");
    CHECK(shell_word("*") == "'*'");
}

TEST_CASE("client: curl lines") {
    const auto line = [](const Arguments& arguments) {
        const Parsed options = parsed(arguments);
        return curl_line(options, options.request);
    };
    const std::string put = "curl -sS -X PUT -H 'Content-Type: application/octet-stream' ";
    CHECK(line({"get", "a"}) == "curl -sS http://127.0.0.1:8080/v1/raw/a\n");
    CHECK(line({"get", "a", "--endpoint", "[::1]:1", "-o", "f f"}) ==
          "curl -sS -f -o 'f f' 'http://[::1]:1/v1/raw/a'\n");
    CHECK(line({"set", "a", "it's\n@f"}) ==
          put + "--data-raw 'it'\\''s\n@f' http://127.0.0.1:8080/v1/raw/a\n");
    CHECK(line({"set", "a", ""}) == put + "--data-raw '' http://127.0.0.1:8080/v1/raw/a\n");
    CHECK(line({"set", "a", "--", "-%\x1b'\xff"}) ==
          "printf '\\055\\045\\033\\047\\377' | " + put +
              "--data-binary @- http://127.0.0.1:8080/v1/raw/a\n");
    CHECK(line({"set", "a", "\xe2\x80\xae"}).starts_with("printf '\\342\\200\\256' | "));
    CHECK(line({"set", "a", "-"}) == put + "--data-binary @- http://127.0.0.1:8080/v1/raw/a\n");
    CHECK(line({"set", "a", "--file", "x y"}) ==
          put + "--data-binary '@x y' http://127.0.0.1:8080/v1/raw/a\n");
    CHECK(line({"watch", "a"}) ==
          "curl -sS -N -H 'Accept: application/x-ndjson' http://127.0.0.1:8080/v1/watch/a\n");
}

TEST_CASE("client: curl lines with a token read it when they run") {
    const auto line = [](const Arguments& arguments,
                         const std::map<std::string, std::string>& environment) {
        const Parsed options = parsed(arguments, environment);
        return curl_line(options, options.request);
    };
    CHECK(line({"status", "--endpoint", "https://a", "--ca", "c a", "--token-file", "t"}, {}) ==
          "curl -sS --cacert 'c a' -H @<(echo \"Authorization: Bearer $(cat t)\") "
          "https://a:443/v1/cluster\n");
    CHECK(line({"status"}, {{"CAIRN_TOKEN", std::string(32, 'x')}}) ==
          "curl -sS -H @<(echo \"Authorization: Bearer $CAIRN_TOKEN\") "
          "http://127.0.0.1:8080/v1/cluster\n");
}

TEST_CASE("client: the status names the member to restart next") {
    const auto status = [](std::vector<std::string> versions, std::size_t leader,
                           std::size_t not_ready = 0) {
        Json cluster;
        for (std::size_t id = 1; id <= versions.size(); ++id) {
            cluster["members"].push_back({{"id", id},
                                          {"role", "voter"},
                                          {"state", id == leader ? "leader" : "follower"},
                                          {"version", versions[id - 1]},
                                          {"ready", id != not_ready}});
        }
        const std::string text = status_text(cluster);
        const std::size_t begin = text.find("version  ");
        return text.substr(begin, text.find("\n\n") - begin);
    };
    CHECK(status({"0.9.0", "0.9.0", "0.9.0"}, 1) ==
          "version  0.9.0 on all members\nrestart  not needed; a rolling restart would begin with "
          "node 2");
    CHECK(status({"0.9.0", "0.10.0", "0.9.0"}, 1) ==
          "version  0.10.0 on node 2; 0.9.0 on nodes 1, 3\nrestart  next is node 3");
    CHECK(status({"0.9.0", "0.10.0", "0.10.0"}, 1) ==
          "version  0.10.0 on nodes 2, 3; 0.9.0 on node 1\nrestart  next is node 1");
    CHECK(status({"1.0", "", "1.0"}, 1, 2) ==
          "version  1.0 on nodes 1, 3; unknown on node 2\nrestart  wait until node 2 is ready");
    CHECK(status({"1.0"}, 1) ==
          "version  1.0 on all members\nrestart  not needed; a rolling restart would begin with "
          "node 1; requests fail until it is back");
}

TEST_CASE("client: the status reports the trouble of any store") {
    Json cluster = parse_json(R"({"leader":1,"usage":{"values":0,"bytes":0,"max_bytes":1000},
        "members":[{"id":1,"version":"1.0","ready":true}],
        "stores":[{"name":"a","leader":1,"values":1,"bytes":700,"max_bytes":1000,"full":true},
                  {"name":"b","leader":0,"values":2,"bytes":80,"max_bytes":100},
                  {"name":"c","leader":1,"values":3,"bytes":79,"max_bytes":100,"damaged_on":[2]}]
    })");
    const std::string text = status_text(cluster);
    CAPTURE(text);
    for (const char* const part :
         {"The cluster is nearly full", "(85 %), 6 values",
          "store a refuses writes, because the cluster", "store b has no leader",
          "store b is nearly full", "store c is damaged on node 2",
          "wait until the store b has a leader"}) {
        CHECK(text.find(part) != std::string::npos);
    }
    CHECK(text.find("store c is nearly full") == std::string::npos);
    cluster["members"][0]["catching_up"] = true;
    CHECK(status_text(cluster).find("wait until node 1 is ready") != std::string::npos);
}

TEST_CASE("client: a list of tokens") {
    CHECK(tokens_text(Json::parse(
              R"([{"id":"ab","name":"ci","grants":[{"prefix":"a/","access":"read"},
                  {"prefix":"","access":"write"}],"expire":"2026"},
                 {"id":"cd","name":"me","last_used":"2025","grants":[{"access":"admin"}]}])")) ==
          "ID  NAME  EXPIRES  LAST USED  ACCESS\n"
          "ab  ci    2026     -          read \"a/\", write \"\"\n"
          "cd  me    -        2025       admin\n");
}

TEST_CASE("client: nothing that a terminal acts on is shown") {
    const Json page = Json::parse(
        R"({"values":[{"name":"a\u202e","index":7,"value":"x\u001b[2J\ty\u009b"},
            {"name":"bb","index":10,"value_base64":"/wA=","expire":"2026"},
            {"name":5,"index":"\u001b","value":null},7]})");
    CHECK(list_text(page["values"], true) ==
          "NAME     INDEX  EXPIRES  VALUE\n"
          "a\\u202e  7      -        x\\x1b[2J\\ty\\u009b\n"
          "bb       10     2026     \\xff\\x00\n"
          "5        \\x1b   -\n"
          "                -\n");
    const std::vector<std::array<std::string, 2>> escaped = {
        {"\x1b[31m\n", "\\x1b[31m\\n\n"}, {"\xff", "\\xff\n"}, {"\xc2\x9b", "\\u009b\n"}};
    bool is_escaped = true;
    CHECK(terminal_value("plain\n\ttext", is_escaped) == "plain\n\ttext\n");
    CHECK_FALSE(is_escaped);
    CHECK(terminal_value("", is_escaped).empty());
    for (const auto& [value, expected] : escaped) {
        CHECK(terminal_value(value, is_escaped) == expected);
        CHECK(is_escaped);
    }
    CHECK(json_line("{\"a\":\"\\u001b\xc2\x9b\xe2\x80\xae\xc3\xa4\",\n\"b\":1}") ==
          "{\"a\":\"\\u001b\\u009b\\u202e\xc3\xa4\", \"b\":1}\n");
}

TEST_CASE("client: long values are cut, not through a character") {
    const auto shown = [](const std::string& value) {
        return list_text(Json::array({Json{{"name", "a"}, {"index", 1U}, {"value", value}}}),
                         false);
    };
    const std::string prefix = "a  1  -  ";
    CHECK(shown(std::string(100, 'x')) == prefix + std::string(100, 'x') + "\n");
    CHECK(shown(std::string(101, 'x')) == prefix + std::string(100, 'x') + "… (101 bytes)\n");
    CHECK(shown(std::string(99, 'x') + "ä!") == prefix + std::string(99, 'x') + "… (102 bytes)\n");
}

TEST_CASE("client: messages of streams") {
    const std::vector<std::pair<std::string, std::string>> rows = {
        {R"({"type":"value","name":"a","value":"x","index":7,"cursor":"7"})", "7\tvalue\ta\tx\n"},
        {R"({"type":"value","name":"a","value_base64":"/w==","index":7})", "7\tvalue\ta\t\\xff\n"},
        {R"({"type":"value","name":"a","value":null,"index":9})", "9\tnot set\ta\n"},
        {R"({"type":"value","name":"a","value":null,"index":9,"expired":true})", "9\texpired\ta\n"},
        {R"({"type":"created","name":"a","value":"x\n","index":7})", "7\tcreated\ta\tx\\n\n"},
        {R"({"type":"updated","name":"a","value":"y","index":8,"prev_value":{"index":7}})",
         "8\tupdated\ta\ty\n"},
        {R"({"type":"deleted","name":"a","value":"y","index":8,"expired":false,"deleted_index":9})",
         "9\tdeleted\ta\n"},
        {R"({"type":"deleted","name":"a","value":"y","index":8,"expired":true,"deleted_index":9})",
         "9\texpired\ta\n"},
        {R"({"type":"gap","cursor":"57"})", "-\tgap\n"},
        {R"({"type":"progress","cursor":"57"})", ""},
        {R"({"type":"subscribed","cursor":"57"})", ""},
        {R"({"type":5})", ""},
        {R"([])", ""},
    };
    for (const auto& [message, expected] : rows) {
        CHECK(message_text(Json::parse(message)) == expected);
    }
}

TEST_CASE("client: lines out of pieces") {
    const std::string stream = "one\n\ntwo three\nfour";
    for (std::size_t size = 1; size <= stream.size(); ++size) {
        Lines lines;
        std::vector<std::string> heard;
        for (std::size_t at = 0; at < stream.size(); at += size) {
            CHECK(lines.feed(std::string_view(stream).substr(at, size), [&](std::string_view line) {
                heard.emplace_back(line);
                return true;
            }));
        }
        CHECK(heard == std::vector<std::string>{"one", "", "two three"});
    }
    // An event of the largest values, each byte of which JSON writes as six.
    Lines long_line;
    const std::string piece(std::size_t{64} << 20, 'x');
    for (int i = 0; i < 12; ++i) {
        REQUIRE(long_line.feed(piece, [](std::string_view) { return true; }));
    }
    Lines lines;
    int heard = 0;
    CHECK_FALSE(lines.feed("a\nb\nc\n", [&](std::string_view) { return ++heard < 2; }));
    CHECK(heard == 2);
}

TEST_CASE("client: what writes have done") {
    Response<WrittenValue> written{{.reply = reply(201)}};
    REQUIRE(written->read(
        Json::parse(R"({"name":"a","index":8,"prev_value":{"value":"x","index":7}})")));
    CHECK(put_text(written, false, true) == "created a at index 8\n");
    written.asked.reply.status = 200;
    CHECK(put_text(written, false, true) == "set a at index 8\n");
    CHECK(put_text(written, true, true) == "updated a at index 8; previous value (index 7): x\n");
    CHECK(put_text(written, true, false) == "updated a at index 8; previous index 7\n");
}

TEST_CASE("client: words are completed from the description of the commands") {
    const auto lines = [](const Arguments& words) {
        Arguments arguments{"complete"};
        arguments.insert(arguments.end(), words.begin(), words.end());
        const CommandLineResult result = run(arguments);
        CHECK(result.exit_status == 0);
        return result;
    };
    const auto offers = [&](const Arguments& words, const std::string& word) {
        return ("\n" + lines(words).out).find("\n" + word + "\t") != std::string::npos;
    };
    for (const char* command : {"serve", "verify", "get", "set", "update", "delete", "list",
                                "watch", "events", "status", "members", "token", "completion"}) {
        CAPTURE(command);
        CHECK(offers({""}, command));
        CHECK(offers({command, "-"}, "--help"));
    }
    CHECK(lines({"se"}).out == "serve\tRun a node\nset\tCreate or replace a value\n");
    CHECK(lines({"nonsense"}).out.empty());
    CHECK(offers({"serve", "--i"}, "--initial-cluster"));
    CHECK_FALSE(offers({"serve", "--"}, "--curl"));
    CHECK(offers({"members", ""}, "add"));
    CHECK(offers({"members", "add", "--l"}, "--learner"));
    CHECK_FALSE(offers({"members", "4", ""}, "add"));
    CHECK(lines({"completion", ""}).out == "bash\nzsh\nfish\n");
    CHECK(lines({"get", "--consistency", "l"}).out == "linearizable\nlocal\nlease\n");
    CHECK(lines({"get", "--consistency=lo"}).out == "--consistency=local\n");
    CHECK(lines({"set", "a", "--file", ""}).out == ":files\n");
    CHECK(lines({"restore", ""}).out == ":files\n");
    CHECK(lines({"set", "a", "--", "-"}).out.empty());
    // Names of values.
    CHECK(parsed({"complete", "get", "--json", "--endpoint", "h:1,i:2", "x/"}).endpoints ==
          std::vector<server::Endpoint>{{{"h", 1}}, {{"i", 2}}});
    CHECK(lines({"list", ""}).action == CommandLineResult::Action::client);
    CHECK(lines({"get", "a", ""}).action == CommandLineResult::Action::exit);
    CHECK(lines({"set", "a", ""}).action == CommandLineResult::Action::exit);
    CHECK(lines({"get", "--timeout", ""}).action == CommandLineResult::Action::exit);
}
