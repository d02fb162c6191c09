/* A stand-in for computenetwork.dll, answered by service.py. Its handles are the GUIDs as text. */
#include "service.h"
#include <computenetwork.h>

static char *text_of(REFGUID id) {
    WCHAR text[40];
    StringFromGUID2(id, text, 40);
    text[37] = 0; /* without the braces */
    return utf8(text + 1);
}

static PWSTR given(const char *text) {
    int size = utf16_size(text);
    PWSTR made = CoTaskMemAlloc(size * sizeof(WCHAR));
    MultiByteToWideChar(CP_UTF8, 0, text, -1, made, size);
    return made;
}

/* `handle` and `document` are where the answer goes, if anywhere. */
static HRESULT tell(const char *verb, char *id, char *more, char *settings, void **handle,
                    PWSTR *document, PWSTR *why) {
    Answer answer = ask((const char *[]){verb, id, more, settings, NULL});
    HRESULT code = answer.code;
    *why = FAILED(code) && *answer.fields[0] ? given(answer.fields[0]) : NULL;
    if (SUCCEEDED(code) && document) *document = given(answer.fields[0]);
    if (SUCCEEDED(code) && handle) *handle = strdup(id);
    free(answer.bytes);
    free(id);
    free(more);
    free(settings);
    return code;
}

static HRESULT let_go(void *handle) {
    free(handle);
    return S_OK;
}

HRESULT WINAPI HcnEnumerateNetworks(PCWSTR query, PWSTR *networks, PWSTR *why) {
    return tell("Networks", strdup(""), strdup(""), utf8(query), NULL, networks, why);
}
HRESULT WINAPI HcnOpenNetwork(REFGUID id, PHCN_NETWORK network, PWSTR *why) {
    return tell("OpenNetwork", text_of(id), strdup(""), strdup(""), network, NULL, why);
}
HRESULT WINAPI HcnCloseNetwork(HCN_NETWORK network) { return let_go(network); }

HRESULT WINAPI HcnCreateNamespace(REFGUID id, PCWSTR settings, PHCN_NAMESPACE within, PWSTR *why) {
    return tell("CreateNamespace", text_of(id), strdup(""), utf8(settings), within, NULL, why);
}
HRESULT WINAPI HcnQueryNamespaceProperties(HCN_NAMESPACE within, PCWSTR query, PWSTR *properties,
                                           PWSTR *why) {
    return tell("Namespace", strdup(within), strdup(""), utf8(query), NULL, properties, why);
}
HRESULT WINAPI HcnModifyNamespace(HCN_NAMESPACE within, PCWSTR settings, PWSTR *why) {
    return tell("ModifyNamespace", strdup(within), strdup(""), utf8(settings), NULL, NULL, why);
}
HRESULT WINAPI HcnDeleteNamespace(REFGUID id, PWSTR *why) {
    return tell("DeleteNamespace", text_of(id), strdup(""), strdup(""), NULL, NULL, why);
}
HRESULT WINAPI HcnCloseNamespace(HCN_NAMESPACE within) { return let_go(within); }

HRESULT WINAPI HcnCreateEndpoint(HCN_NETWORK network, REFGUID id, PCWSTR settings,
                                 PHCN_ENDPOINT endpoint, PWSTR *why) {
    return tell("CreateEndpoint", text_of(id), strdup(network), utf8(settings), endpoint, NULL, why);
}
HRESULT WINAPI HcnQueryEndpointProperties(HCN_ENDPOINT endpoint, PCWSTR query, PWSTR *properties,
                                          PWSTR *why) {
    return tell("Endpoint", strdup(endpoint), strdup(""), utf8(query), NULL, properties, why);
}
HRESULT WINAPI HcnDeleteEndpoint(REFGUID id, PWSTR *why) {
    return tell("DeleteEndpoint", text_of(id), strdup(""), strdup(""), NULL, NULL, why);
}
HRESULT WINAPI HcnCloseEndpoint(HCN_ENDPOINT endpoint) { return let_go(endpoint); }
