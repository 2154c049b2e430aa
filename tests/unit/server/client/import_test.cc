// The parts of `cairn import` that need no cluster.
#include <cstdio>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>
#include <unistd.h>

#include "server/client/import/decoding.h"
#include "server/client/import/detection.h"
#include "server/client/import/plan.h"
#include "server/client/terminal/output.h"

namespace cairn::client::importing {
namespace {

using namespace std::string_literals;

Spool decoded(const std::string& bytes) {
    const std::unique_ptr<std::FILE, int (*)(std::FILE*)> file(std::tmpfile(), std::fclose);
    REQUIRE(file);
    REQUIRE(write_whole(::fileno(file.get()), bytes));
    REQUIRE(::lseek(::fileno(file.get()), 0, SEEK_SET) == 0);
    return decode_file(::fileno(file.get()), InputReport());
}

std::string decoded_text(const std::string& bytes) {
    try {
        const Spool text = decoded(bytes);
        std::string all;
        TextCursor cursor(text);
        for (std::string line; cursor.take_line(line);) {
            all += line + "|";
        }
        return all;
    } catch (const Failure& failure) {
        return failure.what();
    }
}

// "<name>value|" for each entry, and then the lines of the report.
template <class Reader>
std::string entries_of(Reader read, const std::string& bytes) {
    InputReport report("f", InputReport::Purpose::storing);
    std::string all;
    read(
        decoded(bytes),
        [&all](const Entry& entry) { all += "<" + entry.name + ">" + entry.value + "|"; }, report);
    for (const std::string& line : report.take_lines()) {
        all += line + "|";
    }
    return all;
}

// Each input, and how its result starts.
using Examples = std::vector<std::pair<std::string, std::string>>;

template <class Function>
void check_examples(Function result_of, const Examples& examples) {
    for (const auto& [input, start] : examples) {
        const std::string result = result_of(input);
        INFO(input.substr(0, 200), " gives ", result.substr(0, 400));
        CHECK((start.ends_with('|') ? result == start : result.starts_with(start)));
    }
}

template <class Reader>
void check_reader(Reader read, const Examples& examples) {
    check_examples([read](const std::string& input) { return entries_of(read, input); }, examples);
}

std::string format_of(const std::string& bytes, const std::string& path = {}) {
    const std::vector<std::string> names{"cairn", "consul", "etcd", "env", "properties"};
    try {
        const auto [format, note, is_suspect, is_empty] =
            detect_format("", decoded(bytes), InputReport(path));
        return names.at(static_cast<std::size_t>(format)) + (note.empty() ? "|" : ", noted|");
    } catch (const Failure& failure) {
        return failure.what();
    }
}

TEST_CASE("import: encodings and line ends") {
    const std::string filler((std::size_t{64} << 10U) - 1, 'x');  // up to the end of a chunk
    std::string wide = "\xfe\xff";
    for (std::size_t i = 0; i < filler.size() / 2 - 1; ++i) {
        wide += "\0x"s;
    }
    check_examples(decoded_text,
                   {{"a\r\n\r\nb\rc\nd", "a||b|c|d|"},
                    {"\xef\xbb\xbfx\n\xef\xbb\xbfy\n", "x|y|"},
                    {filler + "\r\nb", filler + "|b|"},
                    {"\xff\xfex\0\r\0\n\0\xfc\0"s, "x|ü|"},
                    {"x\0=\0"s, "line 1: a NUL byte"},
                    {wide + "\xde\0\0x"s, "line 1: invalid UTF-16"},
                    {wide + "\xd8\x3d\xde\0"s, filler.substr(0, filler.size() / 2 - 1) + "😀|"},
                    {"\xff\xfex\0\n\0y"s, "line 2: invalid UTF-16"},
                    {"\xfe\xff\xd8\x3d", "line 1: invalid UTF-16"},
                    {"x=1\n\xff\xfey\0"s, "line 2: a NUL byte"},
                    {"\xff\xfe\0\0x\0\0\0"s, "line 1: a NUL byte"}});
}

TEST_CASE("import: .env") {
    check_reader(
        read_env,
        {{"# c\n\n export\tA = one two # c\nB=one#two\nC= # c\nD=#x\nexport=1\nE: e",
          "<A>one two|<B>one#two|<C>|<D>#x|<export>1|<E>e|warning: f:4: \"B\" and 1 more: .env"},
         {R"(A="1\t\n\r\a\b\f\v\"\\\$X\q # 2"# c)", "<A>1\t\n\r\a\b\f\v\"\\$X\\q # 2|"},
         {R"(A='it\'s \t ${B} "q"')", R"(<A>it's \t ${B} "q"|)"},
         {"A=\"1\r\n\r\n# 2 \"\r\nB=C:\\new\\\nC=a=\"b\"", "<A>1\n\n# 2 |<B>C:\\new\\|<C>a=\"b\"|"},
         {"A=${B}/bin\nB=\"$(id)\"\nC=$$\nD=5$",
          "<A>${B}/bin|<B>$(id)|<C>$$|<D>5$|warning: f:1: \"A\" and 2 more: $ is stored"},
         {"A\n", "f:1: expected NAME=VALUE; a name alone"},
         {"A\xc2\xa0=1", "f:1: expected NAME=VALUE, but found a no-break space"},
         {"A?=1", "f:1: expected NAME=VALUE, with a name"},
         {"\nA='x\nB=1", "f:2: \"A\": the closing ' is missing|"},
         {"A=\"x\nB=\"y\"", "f:1: \"A\": the closing \" is missing, or text follows it in line 2|"},
         {"A='a'b", "f:1: \"A\": text follows the closing '"},
         {"# gr\xfcn\nA=gr\xfcn", "f:2: \"A\": the text is not UTF-8"}});
}

TEST_CASE("import: Java properties") {
    check_reader(read_properties,
                 {{"a=1\nb : 2 \n c 3\nd\ne==5\nf\t:=6\n#c\\\ng=\"7\" # 8\n!c",
                   "<a>1|<b>2 |<c>3|<d>|<e>=5|<f>=6|<g>\"7\" # 8|"},
                  {R"(a\=\:\ b=\ \t\n\q\\)", "<a=: b> \t\nq\\|"},
                  {"a=1,\\\r\n   #2\\\\\nb=\\\n\nc=\\u00\\\n e9\\", "<a>1,#2\\|<b>|<c>é|"},
                  {"a=\\ud83d\\uDE00 ü\n# \xfc", "<a>😀 ü|"},
                  {"a=gr\xfcn", "<a>grün|warning: f:1: \"a\": the text is not UTF-8"},
                  {"a='1'", "<a>'1'|warning: f:1: \"a\": the quotes are part"},
                  {"a=5 \x80", "f:1: the file is neither"},
                  {"a=ü\nb=\xfc", "<a>ü|f:2: the file is neither"},
                  {"a=C:\\users", "f:1: \"a\": \\u needs four"},
                  {"a=\\ud83dx", "f:1: \"a\": a \\u escape is only half"},
                  {"\n=1", "f:2: the name is empty|"}});
}

TEST_CASE("import: Cairn's format") {
    const std::string good = "\n{\"name\":\"z\",\"value\":\"9\"}";
    check_reader(
        read_cairn,
        {{"{\n \"name\": \"a\",\n \"value\": \"}\\\"\",\n \"lease\": null\n}" + good,
          "<a>}\"|<z>9|"},
         {R"([{"name_base64":"YQ==","value_base64":"MQ=="}])", "<a>1|"},
         {R"({"type":"updated","name":"a","value":"1","prev_value":{"value":"0"},"cursor":"c"})",
          "<a>1|"},
         {R"({"name":"a","value":"1")" + good, "<z>9|f:1:24: invalid JSON"},
         {R"({"name":"ä","value":"1)" + good, "<z>9|f:1:23: invalid JSON"},
         {R"({"name":"a","val)", "f:1:17: the file is cut off"},
         {"secret" + good, "<z>9|f:1:1: expected an object"},
         {R"({"name":"a"})", R"(f:1: "a": "value" is missing|)"},
         {R"({"name":"a","value":"1","value":"2"})",
          R"(f:1: "a": the member "value" is repeated|)"},
         {R"({"name":"a","value":"1","value_base64":""})", R"(f:1: "a": use only one of)"},
         {R"({"name":"a","value":"1","ttl":30})", R"(f:1: "a": "ttl" must be a duration)"},
         {R"({"name":"a","value":"","lease":"a"})", R"(f:1: "a": "lease" must be)"}});
    CHECK(entries_of(read_cairn, R"({"name":"a","value":"secret\x"})").find("secret") ==
          std::string::npos);
    std::string many;
    for (int i = 0; i < 150; ++i) {
        many += "{}\n";
    }
    CHECK(entries_of(read_cairn, many).ends_with("f:100: \"name\" is missing|and 50 more errors|"));
}

TEST_CASE("import: Consul and etcd") {
    check_reader(
        read_consul,
        {{R"([{"Key":"a","Value":"MQ==","Flags":0,"LockIndex":0},{"key":"b/"},{"key":"c"}])",
          "<a>1|<c>|"},
         {R"([{"key":"a","value":"1"},{"key":"b"}])", R"(<b>|f:1:2: "a": "value" must be)"},
         {R"([{"key":"a"},{"key":"b","namespace":"n"}])", R"(<a>|f:1:14: "b": it is in another)"},
         {R"([{"key":"a"})", "<a>|f:1:13: the file is cut off"},
         {R"([{"key":"a"},)", "<a>|f:1:14: the file is cut off|"},
         {R"([{"key":"a"},])", "<a>|f:1:14: invalid JSON: a comma comes before ]|"},
         {"", "f:1:1: the file is cut off"}});
    check_reader(
        read_etcd,
        {{R"({"kvs":[{"key":"YQ==","value":"MQ==","lease":"0"},{"key":"Yg=="}],"count":"2"})",
          "<a>1|<b>|"},
         {R"({"kvs":[{"key":"YQ==","value":""}],"more":true,"count":9})",
          "<a>|f:1:1: the export is incomplete"},
         {R"({"kvs":[{"key":"YQ=="}]})", "<a>|f:1:1: no key has a value"},
         {R"({"kvs":[{"key":"a","value":""}]})", R"(f:1:9: "key" must be)"},
         {R"({"kvs":[{"key":"YQ==","value":""}])", "<a>|f:1:35: the file is cut off"},
         {"", "f:1:1: the file is cut off"},
         {R"({"header":{},"deleted":1})", R"(f:1:14: unknown member "deleted")"}});
}

TEST_CASE("import: the format is found, or nothing is guessed") {
    const std::string application = "standard input looks like an application's ";
    check_examples([](const std::string& bytes) { return format_of(bytes); },
                   {{"", "cairn|"},
                    {R"({"index":1,"value":"","name":"a"})", "cairn|"},
                    {"[]", "consul|"},
                    {R"([{"flags":0,"key":"a"}])", "consul|"},
                    {R"({"header":{"revision":1}})", "etcd|"},
                    {"# only a comment", "env|"},
                    {"host=a\nport=1", "env|"},
                    {"export host='a'", "env|"},
                    {"KEY=\"a\n[b]\n- c\"", "env, noted|"},
                    {"db.host = a\ndb.port: 1", "properties|"},
                    {"db.path=C:\\\\a", "properties, noted|"},
                    {"host=a\ntitle=\"b\"", "line 2: this line means one thing"},
                    {"db.host=\"a\"", "line 1: this line means one thing"},
                    {"host: a\nport: 1", "standard input could be YAML"},
                    {"db:\n  host: a", application + "YAML"},
                    {"a=1\n[db]\nhost=a", application + "TOML"},
                    {"[db]\nhost=a", application + "JSON, TOML or INI"},
                    {R"({"name":"shop","version":"1.0","scripts":{}})", application + "JSON"},
                    {"# saved today\n[\n]", "line 2: JSON starts here"},
                    {"/key\nvalue\n", "standard input is not an export"}});
    CHECK(format_of("a=\"b\"", "x/.env.local") == "env|");
    CHECK(format_of("A=\"b\"", "x.env/App.Properties") == "properties|");
}

TEST_CASE("import: a plan that exceeds the memory of its spools") {
    constexpr int name_count = 22'000;
    InputReport report;
    Plan plan("p/", true);
    for (int i = 0; i < name_count + 100; ++i) {
        Entry entry{.name = std::to_string(i % name_count),
                    .value = std::to_string(i),
                    .lease = i == 200 ? "21999" : ""};
        plan.add(entry, report);
    }
    plan.finish([](const Entry& /*entry*/) { return false; });
    int counted = 0;
    int wrong = 0;
    Entry last;
    plan.visit([&](const Entry& entry, bool is_overruled) {
        const int number = std::stoi(entry.value);
        ++counted;
        wrong += static_cast<int>(is_overruled != (number < 100) ||
                                  entry.name != "p/" + std::to_string(number % name_count));
        last = entry;
        return true;
    });
    CHECK(counted == name_count + 100);
    CHECK(wrong == 0);
    CHECK(last.lease == "p/21999");
    CHECK(plan.totals().common_prefix == "p/");
}

}  // namespace
}  // namespace cairn::client::importing
