#include "server/gateway/formats/plain_subscribe.h"

#include <cstddef>
#include <random>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "server/gateway/formats/socket_message.h"

namespace cairn::server {
namespace {

std::string drawn_members(std::mt19937& random, const std::vector<std::string>& usual) {
    static const std::vector<std::string> odd = {R"("id":"7")",
                                                 R"("id":-1)",
                                                 R"("id":1.0)",
                                                 R"("id":18446744073709551616)",
                                                 R"("name":null)",
                                                 R"("name":5)",
                                                 R"("name":{})",
                                                 "\"name\":\"\xff\"",
                                                 R"("name":"\ud800")",
                                                 R"("name_bytes":"YQ")",
                                                 R"("name_base64":"YQ==")",
                                                 R"("kind":1)",
                                                 R"("kind":"WATCH")",
                                                 R"("prefix":"a/")",
                                                 R"("prefix":"true")",
                                                 R"("cursor":7)",
                                                 R"("subscribe":{})",
                                                 R"("subscribe":[])",
                                                 R"("unsubscribe":{})",
                                                 R"("unsubscribe":true)",
                                                 R"("txn":{})",
                                                 R"("operations":[])",
                                                 R"("other":1)",
                                                 R"("idempotencyKey":"k")"};
    std::string members;
    for (std::size_t count = random() % 4; count > 0; --count) {
        const std::vector<std::string>& from = random() % 6 == 0 ? odd : usual;
        members += "," + from[random() % from.size()];
    }
    return members;
}

std::string drawn_subscribe(std::mt19937& random) {
    const std::string inner = drawn_members(
        random, {R"("kind":"watch")", R"("kind":"events")", R"("name":"a")", R"("name":"")",
                 R"("prefix":true)", R"("name":"\u0000\n\"\u00e4\uffff\ud83d\ude00")",
                 R"("prefix":false)", R"("cursor":"4.2")", R"( "heartbeat" : "1s" )",
                 R"("consistency":"local")", R"("cluster":"0")"});
    const std::vector<std::string> outer = {R"("id":0)",      R"("id":18446744073709551615)",
                                            R"("id":12)",     R"("name":"b")",
                                            R"("wait":"1s")", R"("idempotency_key":"k")"};
    const std::string before = drawn_members(random, outer);
    std::string text = "{" + (before.empty() ? "" : before.substr(1) + ",");
    text += random() % 5 == 0 ? R"("unsubscribe":{)" : R"("subscribe":{)";
    text += (inner.empty() ? "" : inner.substr(1)) + "}";
    text += drawn_members(random, outer) + "}";
    return random() % 20 == 0 ? text + std::string(1, "\0x}"[random() % 3]) : text;
}

}  // namespace

TEST_CASE("plain subscribe: a message means the same as for the general parser") {
    std::mt19937 random(152);
    std::size_t plain_count = 0;
    for (int round = 0; round < 5000; ++round) {
        const std::string text = drawn_subscribe(random);
        CAPTURE(text);
        v1::ClientMessage message;
        if (!parse_plain_subscribe(text, message)) {
            REQUIRE(message.ByteSizeLong() == 0);
            continue;
        }
        ++plain_count;
        const ParsedMessage plain = parse_client_message(text, StreamEncoding::json);
        const ParsedMessage general = parse_client_message(
            text + std::string(plain_subscribe_bytes_max, ' '), StreamEncoding::json);
        REQUIRE(plain.message.SerializeAsString() == general.message.SerializeAsString());
        REQUIRE(plain.id == general.id);
        REQUIRE((plain.error ? plain.error->detail : "") ==
                (general.error ? general.error->detail : ""));
    }
    CHECK(plain_count > 500);
}

}  // namespace cairn::server
