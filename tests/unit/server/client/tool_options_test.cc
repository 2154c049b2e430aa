// The command lines of the tools beside `cairn serve`.

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "server/client/commands/offline_command.h"
#include "server/program/command_line.h"
#include "server/tools/certs.h"
#include "server/tools/convert_command.h"
#include "server/tools/dump.h"
#include "server/tools/recover.h"
#include "server/tools/restore_command.h"
#include "server/tools/verify_command.h"

using namespace cairn::server;

namespace {

using Arguments = std::vector<std::string>;

CommandLineResult run(const Arguments& arguments, const Environment& environment = {}) {
    return parse_command_line(arguments, environment, 2);
}

template <class Options>
Options options_of(const CommandLineResult& result) {
    REQUIRE(result.action == CommandLineResult::Action::client);
    return dynamic_cast<cairn::client::OfflineCommand<Options>&>(*result.client).options();
}

void check_refused(const Arguments& wrong) {
    CAPTURE(wrong.back());
    const CommandLineResult refused = run(wrong);
    CHECK(refused.action == CommandLineResult::Action::exit);
    CHECK(refused.exit_status == 2);
    CHECK(refused.out == "");
    CHECK(refused.err.starts_with("cairn: "));
    CHECK(std::ranges::count(refused.err, '\n') == 1);
}

}  // namespace

TEST_CASE("command line: verify and dump") {
    CommandLineResult result = run({"verify"});
    CHECK(options_of<VerifyOptions>(result).data_dir == "./cairn-data");
    CHECK_FALSE(options_of<VerifyOptions>(result).json);
    result = run({"verify", "--json"}, {{"CAIRN_DATA_DIR", "/told"}, {"CAIRN_HTTP", "nonsense"}});
    CHECK(options_of<VerifyOptions>(result).data_dir == "/told");
    CHECK(options_of<VerifyOptions>(result).json);
    result = run({"dump", "--data-dir=/d"}, {{"CAIRN_DATA_DIR", "/told"}});
    CHECK(options_of<DumpOptions>(result).data_dir == "/d");
    CHECK(options_of<DumpOptions>(result).from == 0);
    CHECK(options_of<DumpOptions>(result).to == ~std::uint64_t{0});
    CHECK(options_of<DumpOptions>(result).limit == ~std::uint64_t{0});
    CHECK_FALSE(options_of<DumpOptions>(result).values);
    result = run({"dump", "--from", "3", "--to=4", "--limit", "0", "--values", "--json"});
    CHECK(options_of<DumpOptions>(result).from == 3);
    CHECK(options_of<DumpOptions>(result).to == 4);
    CHECK(options_of<DumpOptions>(result).limit == 0);
    CHECK(options_of<DumpOptions>(result).values);
    CHECK(options_of<DumpOptions>(result).json);
    CHECK_FALSE(options_of<DumpOptions>(result).snapshot);
    CHECK(options_of<DumpOptions>(run({"dump", "--snapshot"})).snapshot);
    for (const Arguments& wrong :
         std::vector<Arguments>{{"verify", "--from", "1"},
                                {"verify", "x", "y"},
                                {"dump", "serve"},
                                {"verify", "--json=maybe"},
                                {"verify", "--data-dir", ""},
                                {"verify", "--data-dir"},
                                {"dump", "--data-dir", "a", "--data-dir", "b"},
                                {"dump", "--from", "-1"},
                                {"dump", "--from", ""},
                                {"dump", "--from", "1x"},
                                {"dump", "--to", "18446744073709551616"},
                                {"dump", "--from", "2", "--to", "1"},
                                {"dump", "--snapshot", "--to", "1"},
                                {"dump", "--id", "1"}}) {
        check_refused(wrong);
    }
}

TEST_CASE("command line: recover") {
    CommandLineResult result = run({"recover"}, {{"CAIRN_DATA_DIR", "/told"}});
    CHECK(options_of<RecoverOptions>(result).data_dir == "/told");
    CHECK_FALSE(options_of<RecoverOptions>(result).confirmed);
    CHECK_FALSE(options_of<RecoverOptions>(result).raft.has_value());
    result = run({"recover", "--data-dir", "/d", "--yes", "--raft", "10.0.0.1:70"});
    CHECK(options_of<RecoverOptions>(result).data_dir == "/d");
    CHECK(options_of<RecoverOptions>(result).confirmed);
    CHECK(options_of<RecoverOptions>(result).raft == Address{"10.0.0.1", 70});
    for (const Arguments& wrong :
         std::vector<Arguments>{{"recover", "--raft", "10.0.0.1"},
                                {"recover", "--raft", ""},
                                {"recover", "--raft", "a:0"},
                                {"recover", "--raft", "a:1", "--raft", "a:2"},
                                {"recover", "--yes=maybe"},
                                {"recover", "--json"},
                                {"recover", "file"}}) {
        check_refused(wrong);
    }
}

TEST_CASE("command line: restore") {
    CommandLineResult result = run({"restore", "file"});
    CHECK(options_of<RestoreOptions>(result).file == "file");
    CHECK(options_of<RestoreOptions>(result).data_dir == "./cairn-data");
    CHECK(options_of<RestoreOptions>(result).id == 1);
    CHECK(options_of<RestoreOptions>(result).founders == InitialCluster{{1, {"127.0.0.1", 7080}}});
    result = run({"restore", "--id=2", "--raft", "10.0.0.1:70", "file", "--data-dir", "/d"});
    CHECK(options_of<RestoreOptions>(result).data_dir == "/d");
    CHECK(options_of<RestoreOptions>(result).founders == InitialCluster{{2, {"10.0.0.1", 70}}});
    result = run({"restore", "file", "--id", "2", "--initial-cluster", "2=a:1,1=b:2"});
    CHECK(options_of<RestoreOptions>(result).founders ==
          InitialCluster{{1, {"b", 2}}, {2, {"a", 1}}});
    for (const Arguments& wrong :
         std::vector<Arguments>{{"restore"},
                                {"restore", ""},
                                {"restore", "file", "other"},
                                {"restore", "file", "--id", "0"},
                                {"restore", "file", "--id", ""},
                                {"restore", "file", "--raft", "nonsense"},
                                {"restore", "file", "--initial-cluster", "2=a:1"},
                                {"restore", "file", "--initial-cluster", ""},
                                {"restore", "file", "--initial-cluster", "1=a:1", "--raft", "a:1"},
                                {"restore", "file", "--data-dir", ""}}) {
        check_refused(wrong);
    }
}

TEST_CASE("command line: certs") {
    const CommandLineResult result = run({"certs", "d", "Node-1.,10.0.0.1", "node-2"});
    CHECK(options_of<CertsOptions>(result).directory == "d");
    CHECK(options_of<CertsOptions>(result).hosts ==
          std::vector<Arguments>{{"node-1", "10.0.0.1"}, {"node-2"}});
    for (const Arguments& wrong : std::vector<Arguments>{{"certs"},
                                                         {"certs", "d"},
                                                         {"certs", "d", "a b"},
                                                         {"certs", "d", "a,,b"},
                                                         {"certs", "d", "0.0.0.0"},
                                                         {"certs", "d", "../x"},
                                                         {"certs", "d", "a:80"}}) {
        check_refused(wrong);
    }
}
