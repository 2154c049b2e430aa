// How options reach `cairn serve`: as flags, from the environment and from a file.

#include "server/settings/options.h"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <string>
#include <vector>

#include <doctest/doctest.h>
#include <unistd.h>

#include "server/base/version.h"
#include "server/program/command_line.h"
#include "tests/unit/server/program/serve_arguments.h"

using namespace cairn::server;

namespace {

using serve_arguments::Arguments;
using serve_arguments::refusal;
using serve_arguments::run;
using serve_arguments::serve;

// A settings file for one test.
class TemporaryFile {
 public:
    explicit TemporaryFile(const std::string& content)
        : directory_(std::filesystem::temp_directory_path() /
                     ("cairn-options-" + std::to_string(::getpid()))) {
        std::filesystem::create_directories(directory_);
        std::ofstream(path()) << content;
    }
    ~TemporaryFile() { std::filesystem::remove_all(directory_); }
    TemporaryFile(const TemporaryFile&) = delete;
    TemporaryFile& operator=(const TemporaryFile&) = delete;

    std::string path() const { return directory_ / "cairn.toml"; }

 private:
    std::filesystem::path directory_;
};

// The refusal of a settings file with this content, from its line number on.
std::string file_refusal(const std::string& content) {
    const TemporaryFile file(content);
    const std::string prefix = "config file \"" + file.path() + "\": ";
    const std::string text = refusal({"--config", file.path()});
    REQUIRE(text.starts_with(prefix));
    return text.substr(prefix.size());
}

// Each setting with a value that is not its default, as text and as it stands in TOML.
struct Example {
    std::string name;
    std::string text;
    std::string toml;
};

std::vector<Example> examples() {
    return {{"id", "3", "3"},
            {"cluster-name", "staging", "'staging'"},
            {"data-dir", "/srv/a #b", "\"/srv/a #b\""},
            {"http", "[::1]:0", "\"[::1]:0\""},
            {"advertise-http", "node-3:8", "\"node-3:8\""},
            {"advertise-raft", "node-3:10", "\"node-3:10\""},
            {"etcd", "node-3:11", "\"node-3:11\""},
            {"advertise-etcd", "node-3:12", "\"node-3:12\""},
            {"raft", "node-3:9", "\"node-3:9\""},
            {"initial-cluster", "1=a:1,3=b:2", "\"1=a:1,3=b:2\""},
            {"tls-cert", "a.crt", "'a.crt'"},
            {"tls-key", "a.key", "'a.key'"},
            {"client-ca", "c.crt", "'c.crt'"},
            {"peer-cert", "b.crt", "'b.crt'"},
            {"peer-key", "b.key", "'b.key'"},
            {"peer-ca", "ca.crt", "'ca.crt'"},
            {"admin-token-file", "admin.token", "'admin.token'"},
            {"audit-log", "audit.log", "'audit.log'"},
            {"issuers", "issuers.toml", "'issuers.toml'"},
            {"require-client-cert", "true", "true"},
            {"insecure", "true", "true"},
            {"heartbeat-ms", "20", "20"},
            {"election-timeout-ms", "999", "999"},
            {"snapshot-entries", "10", "10"},
            {"max-value-bytes", "2048", "2_048"},
            {"max-data-bytes", "50MB", "\"50MB\""},
            {"upgrade-delay", "never", R"("never")"},
            {"history", "2h", R"("2h")"},
            {"history-bytes", "60MB", R"("60MB")"},
            {"gateway-threads", "5", "5"},
            {"max-connections", "7", "7"},
            {"max-connections-per-address", "6", "6"},
            {"client-timeout-ms", "101", "101"},
            {"etcd-progress-interval-ms", "102", "102"},
            {"max-txn-ops", "1000", "1000"},
            {"max-buffered-bytes", "1048578", "1048578"},
            {"default-timeout-ms", "60000", "60000"},
            {"allowed-host", "a.example,[::2]", "[\"a.example\", \"[::2]\"]"},
            {"allowed-origin", "https://a.example", "\"https://a.example\""},
            {"lease-reads", "true", "true"},
            {"unsafe-no-fsync", "true", "true"},
            {"access-log", "/tmp/a.log", "'/tmp/a.log'"},
            {"log-level", "debug", "'debug'"},
            {"log-format", "json", "\"json\""}};
}

ServeOptions expected_of_examples() {
    ServeOptions options;
    options.id = 3;
    options.cluster_name = "staging";
    options.data_dir = "/srv/a #b";
    options.http = {"::1", 0};
    options.advertise_http = {"node-3", 8};
    options.advertise_raft = {"node-3", 10};
    options.etcd = {"node-3", 11};
    options.advertise_etcd = {"node-3", 12};
    options.raft = {"node-3", 9};
    options.raft_given = true;
    options.initial_cluster = {{1, {"a", 1}}, {3, {"b", 2}}};
    options.tls_cert = "a.crt";
    options.tls_key = "a.key";
    options.client_ca = "c.crt";
    options.peer_cert = "b.crt";
    options.peer_key = "b.key";
    options.peer_ca = "ca.crt";
    options.admin_token_file = "admin.token";
    options.audit_log = "audit.log";
    options.issuers = "issuers.toml";
    options.insecure = options.require_client_cert = true;
    options.heartbeat_ms = 20;
    options.election_timeout_ms = 999;
    options.snapshot_entries = 10;
    options.max_value_bytes = 2048;
    options.max_data_bytes = 50'000'000;
    options.upgrade_delay_ns.reset();
    options.history_ns = 7'200'000'000'000;
    options.history_bytes = 60'000'000;
    options.gateway_threads = 5;
    options.max_value_bytes_given = options.gateway_threads_given = true;
    options.max_connections = 7;
    options.max_connections_per_address = 6;
    options.client_timeout_ms = 101;
    options.etcd_progress_interval_ms = 102;
    options.max_txn_ops = 1000;
    options.max_buffered_bytes = 1048578;
    options.default_timeout_ms = 60000;
    options.allowed_hosts = {"a.example", "[::2]"};
    options.allowed_origins = {"https://a.example"};
    options.lease_reads = options.unsafe_no_fsync = true;
    options.access_log = "/tmp/a.log";
    options.log_level = "debug";
    options.log_format = "json";
    return options;
}

}  // namespace

TEST_CASE("no flag is needed") {
    CHECK(serve({}) == ServeOptions{});
    CHECK(initial_cluster_text(serve({}).founders()) == "1=127.0.0.1:7080");
}

TEST_CASE("every setting as a flag, from the environment and from the file") {
    Arguments separate;
    Arguments joined;
    Environment environment;
    std::string content;
    for (const Example& example : examples()) {
        if (example.toml == "true") {
            separate.push_back("--" + example.name);
        } else {
            separate.insert(separate.end(), {"--" + example.name, example.text});
        }
        joined.push_back("--" + example.name + "=" + example.text);
        environment[environment_name(example.name)] = example.text;
        content += example.name + " = " + example.toml + "\n";
    }
    const Environment all = environment;
    // Each of them, but for those that exclude others, is in the help.
    std::istringstream help(run({"serve", "--help"}).out);
    for (std::string word; help >> word;) {
        if (word.starts_with("[CAIRN_") && word != "[CAIRN_CONFIG]" && !word.ends_with("JOIN]") &&
            word != "[CAIRN_WAIT_FOR_INIT]") {
            const std::string variable = word.substr(1, word.find_first_of(",]") - 1);
            CHECK_MESSAGE(environment.erase(variable) == 1, variable);
        }
    }
    CHECK(environment.empty());
    environment = all;
    CHECK(serve(separate) == expected_of_examples());
    CHECK(serve(joined) == expected_of_examples());
    CHECK(serve({}, environment) == expected_of_examples());
    const TemporaryFile file(content);
    CHECK(serve({"--config", file.path()}) == expected_of_examples());
    CHECK(serve({}, {{"CAIRN_CONFIG", file.path()}}) == expected_of_examples());
}

TEST_CASE("the limit for the data is a number or a size") {
    CHECK_FALSE(serve({}).max_data_bytes.has_value());
    CHECK(serve({"--max-data-bytes", "4096"}).max_data_bytes == 4096);
    CHECK(serve({}, {{"CAIRN_MAX_DATA_BYTES", "2GiB"}}).max_data_bytes == 2U << 30U);
    for (const std::string toml : {"1_000_000", "'1000000'", "\"1 MB\""}) {
        const TemporaryFile file("max-data-bytes = " + toml + "\n");
        CHECK(serve({"--config", file.path()}).max_data_bytes == 1'000'000);
    }
    CHECK(refusal({"--max-data-bytes", "0"}).starts_with("--max-data-bytes: \"0\" is not a"));
    CHECK(refusal({}, {{"CAIRN_MAX_DATA_BYTES", "1XB"}}).find("1XB") != std::string::npos);
    CHECK(file_refusal("max-data-bytes = -1\n").find("positive size") != std::string::npos);
}

TEST_CASE("flag beats environment beats file") {
    const TemporaryFile file(
        "snapshot-entries = 11\nallowed-host = [\"file\", \"too\"]\nunsafe-no-fsync = true\n");
    const Environment config{{"CAIRN_CONFIG", file.path()}};
    const Environment both{{"CAIRN_CONFIG", file.path()},
                           {"CAIRN_SNAPSHOT_ENTRIES", "22"},
                           {"CAIRN_ALLOWED_HOST", "environment"},
                           {"CAIRN_UNSAFE_NO_FSYNC", "0"}};
    const Arguments flags{"--snapshot-entries", "33", "--allowed-host=flag", "--unsafe-no-fsync"};

    CHECK(serve({}, config).snapshot_entries == 11);
    CHECK(serve({}, config).allowed_hosts == std::vector<std::string>{"file", "too"});
    CHECK(serve({}, config).unsafe_no_fsync);

    CHECK(serve({}, both).snapshot_entries == 22);
    CHECK(serve({}, both).allowed_hosts == std::vector<std::string>{"environment"});
    CHECK_FALSE(serve({}, both).unsafe_no_fsync);

    CHECK(serve(flags, both).snapshot_entries == 33);
    CHECK(serve(flags, both).allowed_hosts == std::vector<std::string>{"flag"});
    CHECK(serve(flags, both).unsafe_no_fsync);
    CHECK(serve(flags, config).snapshot_entries == 33);

    // Each setting for itself, and a flag may say no.
    const ServeOptions mixed = serve({"--unsafe-no-fsync=false"}, config);
    CHECK_FALSE(mixed.unsafe_no_fsync);
    CHECK(mixed.snapshot_entries == 11);

    // --config itself follows the same order.
    CHECK(serve({"--config", file.path()}, {{"CAIRN_CONFIG", "/nowhere"}}).snapshot_entries == 11);
}

TEST_CASE("what is overruled is not looked at") {
    CHECK(serve({"--id", "1"}, {{"CAIRN_ID", "nonsense"}}).id == 1);
}

TEST_CASE("empty environment variables count as not set") {
    Environment environment{{"CAIRN_CONFIG", ""}};
    for (const Example& example : examples()) {
        environment[environment_name(example.name)] = "";
    }
    CHECK(serve({}, environment) == ServeOptions{});
}

TEST_CASE("foreign variables are no harm") {
    // As an orchestrator makes them for a service named cairn.
    CHECK(serve({}, {{"CAIRN_PORT", "tcp://10.0.0.1:80"}, {"CAIRN_SERVICE_HOST", "10.0.0.1"}}) ==
          ServeOptions{});
}

TEST_CASE("names of environment variables") {
    CHECK(environment_name("id") == "CAIRN_ID");
    CHECK(environment_name("initial-cluster") == "CAIRN_INITIAL_CLUSTER");
    CHECK(environment_name("unsafe-no-fsync") == "CAIRN_UNSAFE_NO_FSYNC");
}

TEST_CASE("version and help") {
    const CommandLineResult version = run({"--version"});
    CHECK(version.action == CommandLineResult::Action::exit);
    CHECK(version.exit_status == 0);
    CHECK(version.out == std::string("cairn ") + program_version + " (" + program_commit + ")\n");
    CHECK(version.err == "");

    const CommandLineResult help = run({"--help"});
    CHECK(help.action == CommandLineResult::Action::exit);
    CHECK(help.exit_status == 0);
    CHECK(help.out.find("serve") != std::string::npos);
    CHECK(help.err == "");

    const CommandLineResult serve_help = run({"serve", "--help"});
    CHECK(serve_help.action == CommandLineResult::Action::exit);
    CHECK(serve_help.exit_status == 0);
    CHECK(serve_help.err == "");
    CHECK(serve_help.out.find("[CAIRN_HTTP, default 127.0.0.1:8080]") != std::string::npos);
    CHECK(serve_help.out.find("[CAIRN_CONFIG]") != std::string::npos);
}

TEST_CASE("without a subcommand there is the help, as an error") {
    const CommandLineResult result = run({});
    CHECK(result.action == CommandLineResult::Action::exit);
    CHECK(result.exit_status == 2);
    CHECK(result.out == "");
    CHECK(result.err == run({"--help"}).out);
}

TEST_CASE("what is no command line is refused in one line") {
    CHECK(refusal({"--nonsense"}) == "unexpected argument \"--nonsense\"; see cairn serve --help");
    CHECK(refusal({"--nonsense=1", "--id", "1"}).starts_with("unexpected argument \"--nonsense\""));
    CHECK(refusal({"--no\nsense\x1b"}).starts_with("unexpected argument \"--no\\nsense\\x1b\""));
    for (const Arguments& arguments :
         {Arguments{"word"}, Arguments{"serve"}, Arguments{""}, Arguments{"-x"},
          Arguments{"--i", "1"}, Arguments{"--", "--id", "1"}, Arguments{"--ID", "1"},
          Arguments{"--id", "1", "2"}, Arguments{"--allowed-host", "a", "b"},
          Arguments{"--no-unsafe-no-fsync"}, Arguments{"--data_dir", "x"},
          Arguments{"--joined", "a:1"}}) {
        CHECK(refusal(arguments).starts_with("unexpected argument \""));
    }
    for (const Arguments& arguments : {Arguments{"sreve"}, Arguments{"--id", "1"}, Arguments{""},
                                       Arguments{"--id", "1", "serve"}, Arguments{"--Version"}}) {
        const CommandLineResult result = run(arguments);
        CHECK(result.exit_status == 2);
        CHECK((result.err.starts_with("cairn: unexpected argument ") ||
               result.err.starts_with("cairn: unknown command ")));
        CHECK(std::ranges::count(result.err, '\n') == 1);
    }
}

TEST_CASE("a flag has one value, given once") {
    for (const Example& example : examples()) {
        if (example.toml == "true") {
            continue;
        }
        const std::string flag = "--" + example.name;
        CAPTURE(flag);
        CHECK(refusal({flag}).starts_with(flag));
        CHECK(refusal({flag + "="}).starts_with(flag));
        CHECK(refusal({flag, ""}).starts_with(flag));
    }
    CHECK(refusal({"--id", "1", "--id", "1"}) ==
          "--id: given more than once; see cairn serve --help");
    // A flag where a value should be is a forgotten value.
    CHECK(refusal({"--data-dir", "--http=127.0.0.1:1"}).starts_with("--data-dir: "));
    CHECK(serve({"--data-dir", "./-x"}).data_dir == "./-x");
}

TEST_CASE("values arrive as they were written") {
    for (const char* text :
         {"a b", "[a,b]", "{}", "'q'", "a\"b", "%%", "a=b", "gr\xc3\xbc\xc3\x9f"}) {
        CHECK(serve({"--data-dir", text}).data_dir == text);
        CHECK(serve({std::string("--data-dir=") + text}).data_dir == text);
    }
}

TEST_CASE("settings files that are refused") {
    CHECK(refusal({"--config", "/nowhere/cairn.toml"}) ==
          "config file \"/nowhere/cairn.toml\": No such file or directory");
    CHECK(refusal({"--config", "/"}) == "config file \"/\": is a directory");
    CHECK(refusal({}, {{"CAIRN_CONFIG", "/nowhere"}}).starts_with("config file \"/nowhere\": "));
    CHECK(file_refusal("id = 1\nname = 2\n") == "line 2: unknown option \"name\"");
    CHECK(file_refusal("data_dir = \"x\"") ==
          "line 1: unknown option \"data_dir\"; did you mean data-dir?");
    CHECK(file_refusal("config = \"x\"") == "line 1: unknown option \"config\"");
    CHECK(file_refusal("[serve]\nid = 1") == "line 1: unknown option \"serve\"");
    for (const char* broken : {"\nid 1", "\nid = ", "\nid = 1\x01", "\nhttp = \"x", "\nid = 010"}) {
        CAPTURE(broken);
        CHECK(file_refusal(broken).starts_with("line 2: "));
    }
    CHECK(file_refusal("id = 1\nid = 2").starts_with("line 2: "));
    CHECK(file_refusal("\nid = 0").starts_with("line 2: id: \"0\" is not a node id"));
    CHECK(file_refusal("heartbeat-ms = -5").starts_with("line 1: heartbeat-ms: \"-5\" is not"));
    CHECK(file_refusal("heartbeat-ms = 50.0").starts_with("line 1: heartbeat-ms: \"50.0\" is not"));
    CHECK(file_refusal("data-dir = \"a\\u0000b\"").starts_with("line 1: data-dir: "));
    CHECK(file_refusal("data-dir = \"\"").starts_with("line 1: data-dir: "));
    CHECK(file_refusal("http = \"x\"") == "line 1: http: \"x\" is not HOST:PORT");
    CHECK(file_refusal("http = [\"a:1\", \"b:2\"]") == "line 1: http: given more than once");
}

TEST_CASE("a list in the file may be empty, or one string") {
    const TemporaryFile file("allowed-host = []\nallowed-origin = \"http://a,http://b\"");
    CHECK(serve({"--config", file.path()}).allowed_hosts.empty());
    CHECK(serve({"--config", file.path()}).allowed_origins.size() == 2);
}
