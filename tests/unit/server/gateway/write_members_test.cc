#include <ranges>
#include <set>
#include <string>
#include <string_view>

#include <doctest/doctest.h>
#include <google/protobuf/util/message_differencer.h>
#include <nlohmann/json.hpp>

#include "server/connections/http/json_body.h"
#include "server/gateway/formats/json_to_protobuf.h"
#include "server/gateway/formats/socket_message.h"
#include "server/gateway/formats/transaction_json.h"
#include "server/gateway/formats/write_json.h"
#include "tests/unit/server/support/api_harness.h"

namespace cairn::server::write_members_test {

using Names = std::set<std::string>;

std::string put_error(std::string_view body) {
    Put put;
    return parse_put_body(body, put).value_or(Problem()).detail;
}

std::string transaction_error(std::string_view body) {
    Transact call;
    return parse_transaction_json(body, call).value_or(Problem()).detail;
}

std::string socket_error(std::string_view text) {
    return parse_client_message(text, StreamEncoding::json).error.value_or(Problem()).detail;
}

Names advised_in(std::string_view error) {
    constexpr std::string_view start = "supported: ";
    REQUIRE(error.contains(start));
    error.remove_prefix(error.find(start) + start.size());
    Names names;
    for (const auto name :
         std::views::split(error.substr(0, error.find('.')), std::string_view(", "))) {
        names.emplace(name.begin(), name.end());
    }
    return names;
}

Names described_in(const nlohmann::json& schema) {
    Names names;
    for (const auto& [name, member] : schema.at("properties").items()) {
        names.insert(name);
    }
    return names;
}

TEST_CASE("write members: each request advises the members that openapi.json describes") {
    ApiHarness api;
    REQUIRE(api.status("GET", "/openapi.json") == 200);
    const nlohmann::json schemas = api.json()["components"]["schemas"];
    const std::string unknown = R"({"color":1})";
    CHECK(advised_in(put_error(unknown)) == described_in(schemas["PutRequest"]));
    CHECK(advised_in(parse_patch_body(unknown).error().detail) ==
          described_in(schemas["PatchRequest"]));
    CHECK(advised_in(transaction_error(unknown)) == described_in(schemas["Transaction"]));
    Names on_socket = described_in(schemas["TransactionRequest"]);
    on_socket.erase("txn");  // it replaces "operations"
    CHECK(advised_in(socket_error(R"({"id":1,"operations":[],"color":1})")) == on_socket);
    for (const auto& [kind, schema] : schemas["TransactionOperation"]["properties"].items()) {
        const std::string body = R"({"operations":[{")" + kind + "\":" + unknown + "}]}";
        CAPTURE(body);
        CHECK(advised_in(transaction_error(body)) == described_in(schema));
    }
}

TEST_CASE("write members: a misspelled one gets a hint") {
    constexpr std::string_view hint = R"(Did you mean "comment"?)";
    CHECK(put_error(R"({"value":"x","coment":"why"})").contains(hint));
    CHECK(parse_patch_body(R"({"add":1,"coment":"why"})").error().detail.contains(hint));
    CHECK(transaction_error(R"({"operations":[],"coment":"why"})").contains(hint));
    CHECK(socket_error(R"({"id":1,"operations":[],"coment":"why"})").contains(hint));
    CHECK(socket_error(R"({"id":1,"txn":{},"coment":"why"})").contains(hint));
    CHECK(socket_error(R"({"id":1,"operation":[]})").contains(R"(Did you mean "operations"?)"));
    CHECK_FALSE(put_error(R"({"value":"x","color":1})").contains("Did you mean"));
}

TEST_CASE("write members: a message is filled from a document as protobuf reads its text") {
    const nlohmann::json values = nlohmann::json::parse(
        R"([null, true, 1, -1, 1.0, 1.5, "", "1", "true", "watch", "YQ", "_w==", [], [1], {},
            {"kind":"events"}, {"get":{}}, {"x":null}])");
    const auto check = [](const nlohmann::json& document) {
        CAPTURE(document.dump());
        v1::ClientMessage filled;
        v1::ClientMessage parsed;
        const bool is_valid = parse_protobuf_json(document.dump(), parsed);
        REQUIRE(fill_from_json(document, filled) == is_valid);
        CHECK((!is_valid || google::protobuf::util::MessageDifferencer::Equals(filled, parsed)));
    };
    for (const nlohmann::json& value : values) {
        for (const char* const name : {"id", "subscribe", "unsubscribe", "input", "txn", "name",
                                       "name_base64", "idempotencyKey", "idempotency_key"}) {
            check(nlohmann::json::object({{name, value}}));
        }
        for (const char* const name : {"name", "kind", "prefix", "name_base64"}) {
            check({{"id", 1U}, {"subscribe", nlohmann::json::object({{name, value}})}});
        }
    }
    check(nlohmann::json::parse(R"({"subscribe":{},"unsubscribe":{}})"));
}

}  // namespace cairn::server::write_members_test
