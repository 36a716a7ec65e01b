// Generated from program.proto by clients/generate.sh. DO NOT EDIT.
/** @type {any} */
const descriptor = {
  "nested": {
    "watchword": {
      "nested": {
        "client": {
          "options": {
            "go_package": "watchword/internal/wire"
          },
          "nested": {
            "Challenges": {
              "methods": {
                "Assess": {
                  "requestType": "AssessRequest",
                  "responseType": "Requirement"
                },
                "Begin": {
                  "requestType": "BeginRequest",
                  "responseType": "Challenge"
                },
                "Await": {
                  "requestType": "AwaitRequest",
                  "responseType": "Challenge"
                },
                "Cancel": {
                  "requestType": "CancelRequest",
                  "responseType": "CancelResponse"
                },
                "RequestSetupLink": {
                  "requestType": "RequestSetupLinkRequest",
                  "responseType": "RequestSetupLinkResponse"
                }
              }
            },
            "Authentication": {
              "methods": {
                "Verify": {
                  "requestType": "VerifyRequest",
                  "responseType": "VerifyResponse"
                },
                "ChangePin": {
                  "requestType": "ChangePinRequest",
                  "responseType": "ChangePinResponse"
                }
              }
            },
            "Administration": {
              "methods": {
                "AddUser": {
                  "requestType": "AddUserRequest",
                  "responseType": "AddUserResponse"
                },
                "GetUser": {
                  "requestType": "GetUserRequest",
                  "responseType": "GetUserResponse"
                },
                "DeleteUser": {
                  "requestType": "DeleteUserRequest",
                  "responseType": "DeleteUserResponse"
                },
                "AddToken": {
                  "requestType": "AddTokenRequest",
                  "responseType": "AddTokenResponse"
                },
                "ConfirmToken": {
                  "requestType": "ConfirmTokenRequest",
                  "responseType": "ConfirmTokenResponse"
                },
                "DeleteToken": {
                  "requestType": "DeleteTokenRequest",
                  "responseType": "DeleteTokenResponse"
                },
                "IssueRecoveryCodes": {
                  "requestType": "IssueRecoveryCodesRequest",
                  "responseType": "IssueRecoveryCodesResponse"
                },
                "ReportLost": {
                  "requestType": "ReportLostRequest",
                  "responseType": "ReportLostResponse"
                }
              }
            },
            "Cluster": {
              "methods": {
                "GetStatus": {
                  "requestType": "GetStatusRequest",
                  "responseType": "GetStatusResponse"
                }
              }
            },
            "AssessRequest": {
              "fields": {
                "requestId": {
                  "type": "string",
                  "id": 1,
                  "protoName": "request_id"
                },
                "userId": {
                  "type": "string",
                  "id": 2,
                  "protoName": "user_id"
                },
                "client": {
                  "type": "ClientInfo",
                  "id": 3
                },
                "needsFactor": {
                  "type": "bool",
                  "id": 5,
                  "protoName": "needs_factor"
                },
                "withoutPasskeys": {
                  "type": "bool",
                  "id": 9,
                  "protoName": "without_passkeys"
                }
              }
            },
            "ClientInfo": {
              "fields": {
                "userAddress": {
                  "type": "string",
                  "id": 4,
                  "protoName": "user_address"
                }
              }
            },
            "Requirement": {
              "fields": {
                "kind": {
                  "type": "RequirementKind",
                  "id": 1
                },
                "lockedUntilMs": {
                  "type": "int64",
                  "id": 4,
                  "protoName": "locked_until_ms"
                },
                "rule": {
                  "type": "string",
                  "id": 5
                },
                "group": {
                  "type": "string",
                  "id": 8
                },
                "furtherGroups": {
                  "type": "string",
                  "id": 9,
                  "protoName": "further_groups"
                }
              }
            },
            "RequirementKind": {
              "values": {
                "REQUIREMENT_KIND_UNSPECIFIED": 0,
                "REQUIREMENT_KIND_SECOND_FACTOR": 1,
                "REQUIREMENT_KIND_ACCEPT": 2,
                "REQUIREMENT_KIND_DENY": 3,
                "REQUIREMENT_KIND_LOCKED": 4,
                "REQUIREMENT_KIND_NO_FACTOR": 5,
                "REQUIREMENT_KIND_EMAIL_LINK": 6
              }
            },
            "BeginRequest": {
              "fields": {
                "requestId": {
                  "type": "string",
                  "id": 1,
                  "protoName": "request_id"
                },
                "userId": {
                  "type": "string",
                  "id": 2,
                  "protoName": "user_id"
                },
                "session": {
                  "type": "bytes",
                  "id": 3
                },
                "method": {
                  "type": "Method",
                  "id": 4
                },
                "showsNumber": {
                  "type": "bool",
                  "id": 5,
                  "protoName": "shows_number"
                },
                "pin": {
                  "type": "string",
                  "id": 6
                },
                "language": {
                  "type": "string",
                  "id": 7
                },
                "client": {
                  "type": "ClientInfo",
                  "id": 8
                }
              }
            },
            "AwaitRequest": {
              "fields": {
                "challengeId": {
                  "type": "string",
                  "id": 1,
                  "protoName": "challenge_id"
                },
                "attempt": {
                  "type": "uint32",
                  "id": 2
                }
              }
            },
            "Challenge": {
              "fields": {
                "challengeId": {
                  "type": "string",
                  "id": 1,
                  "protoName": "challenge_id"
                },
                "decision": {
                  "type": "Decision",
                  "id": 2
                },
                "method": {
                  "type": "Method",
                  "id": 3
                },
                "where": {
                  "type": "string",
                  "id": 4
                },
                "number": {
                  "type": "string",
                  "id": 5
                },
                "untilMs": {
                  "type": "int64",
                  "id": 6,
                  "protoName": "until_ms"
                },
                "others": {
                  "rule": "repeated",
                  "type": "Method",
                  "id": 7
                },
                "advice": {
                  "type": "Advice",
                  "id": 9
                },
                "attempt": {
                  "type": "uint32",
                  "id": 12
                },
                "reply": {
                  "type": "bool",
                  "id": 15
                },
                "group": {
                  "type": "string",
                  "id": 11
                },
                "furtherGroups": {
                  "type": "string",
                  "id": 14,
                  "protoName": "further_groups"
                }
              }
            },
            "Decision": {
              "values": {
                "DECISION_UNSPECIFIED": 0,
                "DECISION_ACCEPT": 1,
                "DECISION_REJECT": 2,
                "DECISION_CHALLENGE": 3,
                "DECISION_PENDING": 4
              }
            },
            "Method": {
              "values": {
                "METHOD_UNSPECIFIED": 0,
                "METHOD_OATH_TOKEN": 1,
                "METHOD_PHONE_CALL": 2,
                "METHOD_TEXT_MESSAGE": 3,
                "METHOD_APP": 4
              }
            },
            "Advice": {
              "values": {
                "ADVICE_UNSPECIFIED": 0,
                "ADVICE_TRY_AGAIN": 1,
                "ADVICE_CHANGE_PIN": 2,
                "ADVICE_OTHER_METHOD": 3,
                "ADVICE_BEGIN_AGAIN": 4,
                "ADVICE_ASK_PIN": 5
              }
            },
            "VerifyRequest": {
              "fields": {
                "requestId": {
                  "type": "string",
                  "id": 1,
                  "protoName": "request_id"
                },
                "userId": {
                  "type": "string",
                  "id": 2,
                  "protoName": "user_id"
                },
                "passcode": {
                  "type": "string",
                  "id": 3
                },
                "client": {
                  "type": "ClientInfo",
                  "id": 5
                }
              }
            },
            "VerifyResponse": {
              "fields": {
                "decision": {
                  "type": "Decision",
                  "id": 1
                },
                "advice": {
                  "type": "Advice",
                  "id": 3
                },
                "group": {
                  "type": "string",
                  "id": 5
                },
                "furtherGroups": {
                  "type": "string",
                  "id": 6,
                  "protoName": "further_groups"
                },
                "method": {
                  "type": "Proof",
                  "id": 7
                },
                "reason": {
                  "type": "Reason",
                  "id": 2
                },
                "retryAfterMs": {
                  "type": "uint64",
                  "id": 9,
                  "protoName": "retry_after_ms"
                },
                "receipt": {
                  "type": "string",
                  "id": 8
                }
              }
            },
            "Reason": {
              "values": {
                "REASON_UNSPECIFIED": 0,
                "REASON_RESTORED": 11
              }
            },
            "Proof": {
              "values": {
                "PROOF_UNSPECIFIED": 0,
                "PROOF_CODE": 1,
                "PROOF_TEXT_MESSAGE": 4,
                "PROOF_RECOVERY_CODE": 5,
                "PROOF_BYPASS": 6
              }
            },
            "CancelRequest": {
              "fields": {
                "requestId": {
                  "type": "string",
                  "id": 1,
                  "protoName": "request_id"
                },
                "challengeId": {
                  "type": "string",
                  "id": 2,
                  "protoName": "challenge_id"
                }
              }
            },
            "CancelResponse": {
              "fields": {}
            },
            "RequestSetupLinkRequest": {
              "fields": {
                "requestId": {
                  "type": "string",
                  "id": 1,
                  "protoName": "request_id"
                },
                "userId": {
                  "type": "string",
                  "id": 2,
                  "protoName": "user_id"
                },
                "client": {
                  "type": "ClientInfo",
                  "id": 3
                },
                "needsFactor": {
                  "type": "bool",
                  "id": 4,
                  "protoName": "needs_factor"
                },
                "byEmail": {
                  "type": "bool",
                  "id": 5,
                  "protoName": "by_email"
                }
              }
            },
            "RequestSetupLinkResponse": {
              "fields": {
                "granted": {
                  "type": "bool",
                  "id": 1
                }
              }
            },
            "ChangePinRequest": {
              "fields": {
                "requestId": {
                  "type": "string",
                  "id": 1,
                  "protoName": "request_id"
                },
                "userId": {
                  "type": "string",
                  "id": 2,
                  "protoName": "user_id"
                },
                "oldPin": {
                  "type": "string",
                  "id": 3,
                  "protoName": "old_pin"
                },
                "code": {
                  "type": "string",
                  "id": 4
                },
                "newPin": {
                  "type": "string",
                  "id": 5,
                  "protoName": "new_pin"
                },
                "client": {
                  "type": "ClientInfo",
                  "id": 6
                }
              }
            },
            "ChangePinResponse": {
              "fields": {
                "decision": {
                  "type": "Decision",
                  "id": 1
                },
                "advice": {
                  "type": "Advice",
                  "id": 3
                }
              }
            },
            "AddUserRequest": {
              "fields": {
                "requestId": {
                  "type": "string",
                  "id": 1,
                  "protoName": "request_id"
                },
                "userId": {
                  "type": "string",
                  "id": 2,
                  "protoName": "user_id"
                }
              }
            },
            "AddUserResponse": {
              "fields": {}
            },
            "GetUserRequest": {
              "fields": {
                "userId": {
                  "type": "string",
                  "id": 1,
                  "protoName": "user_id"
                }
              }
            },
            "GetUserResponse": {
              "fields": {
                "user": {
                  "type": "User",
                  "id": 1
                },
                "tokens": {
                  "rule": "repeated",
                  "type": "Token",
                  "id": 2
                }
              }
            },
            "User": {
              "oneofs": {
                "_hadToken": {
                  "oneof": [
                    "hadToken"
                  ]
                }
              },
              "fields": {
                "state": {
                  "type": "UserState",
                  "id": 2
                },
                "lockout": {
                  "type": "Lockout",
                  "id": 4
                },
                "recoveryCodes": {
                  "type": "uint32",
                  "id": 7,
                  "protoName": "recovery_codes"
                },
                "hadToken": {
                  "type": "bool",
                  "id": 13,
                  "protoName": "had_token",
                  "options": {
                    "proto3_optional": true
                  }
                }
              }
            },
            "UserState": {
              "values": {
                "USER_STATE_UNSPECIFIED": 0,
                "USER_STATE_ENABLED": 1,
                "USER_STATE_DISABLED": 2
              }
            },
            "Lockout": {
              "fields": {
                "lockedUntilMs": {
                  "type": "int64",
                  "id": 2,
                  "protoName": "locked_until_ms"
                }
              }
            },
            "Token": {
              "fields": {
                "tokenId": {
                  "type": "string",
                  "id": 1,
                  "protoName": "token_id"
                },
                "state": {
                  "type": "TokenState",
                  "id": 4
                },
                "createdMs": {
                  "type": "int64",
                  "id": 8,
                  "protoName": "created_ms"
                },
                "lastUsedMs": {
                  "type": "int64",
                  "id": 9,
                  "protoName": "last_used_ms"
                }
              }
            },
            "TokenState": {
              "values": {
                "TOKEN_STATE_UNSPECIFIED": 0,
                "TOKEN_STATE_PENDING": 1,
                "TOKEN_STATE_ACTIVE": 2,
                "TOKEN_STATE_DISABLED": 3
              }
            },
            "DeleteUserRequest": {
              "fields": {
                "requestId": {
                  "type": "string",
                  "id": 1,
                  "protoName": "request_id"
                },
                "userId": {
                  "type": "string",
                  "id": 2,
                  "protoName": "user_id"
                }
              }
            },
            "DeleteUserResponse": {
              "fields": {}
            },
            "AddTokenRequest": {
              "fields": {
                "requestId": {
                  "type": "string",
                  "id": 1,
                  "protoName": "request_id"
                },
                "userId": {
                  "type": "string",
                  "id": 2,
                  "protoName": "user_id"
                },
                "type": {
                  "type": "TokenType",
                  "id": 3
                },
                "pending": {
                  "type": "bool",
                  "id": 9
                },
                "label": {
                  "type": "string",
                  "id": 15
                },
                "receipt": {
                  "type": "string",
                  "id": 16
                }
              }
            },
            "TokenType": {
              "values": {
                "TOKEN_TYPE_UNSPECIFIED": 0,
                "TOKEN_TYPE_TOTP": 1
              }
            },
            "AddTokenResponse": {
              "fields": {
                "tokenId": {
                  "type": "string",
                  "id": 1,
                  "protoName": "token_id"
                },
                "uri": {
                  "type": "string",
                  "id": 2
                }
              }
            },
            "ConfirmTokenRequest": {
              "fields": {
                "requestId": {
                  "type": "string",
                  "id": 1,
                  "protoName": "request_id"
                },
                "tokenId": {
                  "type": "string",
                  "id": 2,
                  "protoName": "token_id"
                },
                "code": {
                  "type": "string",
                  "id": 3
                }
              }
            },
            "ConfirmTokenResponse": {
              "fields": {
                "receipt": {
                  "type": "string",
                  "id": 1
                }
              }
            },
            "DeleteTokenRequest": {
              "fields": {
                "requestId": {
                  "type": "string",
                  "id": 1,
                  "protoName": "request_id"
                },
                "tokenId": {
                  "type": "string",
                  "id": 2,
                  "protoName": "token_id"
                }
              }
            },
            "DeleteTokenResponse": {
              "fields": {}
            },
            "IssueRecoveryCodesRequest": {
              "fields": {
                "requestId": {
                  "type": "string",
                  "id": 1,
                  "protoName": "request_id"
                },
                "userId": {
                  "type": "string",
                  "id": 2,
                  "protoName": "user_id"
                },
                "receipt": {
                  "type": "string",
                  "id": 3
                }
              }
            },
            "IssueRecoveryCodesResponse": {
              "fields": {
                "codes": {
                  "rule": "repeated",
                  "type": "string",
                  "id": 1
                }
              }
            },
            "ReportLostRequest": {
              "fields": {
                "requestId": {
                  "type": "string",
                  "id": 1,
                  "protoName": "request_id"
                },
                "userId": {
                  "type": "string",
                  "id": 2,
                  "protoName": "user_id"
                }
              }
            },
            "ReportLostResponse": {
              "fields": {}
            },
            "GetStatusRequest": {
              "fields": {}
            },
            "GetStatusResponse": {
              "fields": {
                "quorum": {
                  "type": "bool",
                  "id": 3
                }
              }
            },
            "ErrorInfo": {
              "fields": {
                "reason": {
                  "type": "string",
                  "id": 1
                },
                "metadata": {
                  "keyType": "string",
                  "type": "string",
                  "id": 3
                }
              }
            },
            "RetryInfo": {
              "fields": {
                "retryDelay": {
                  "type": "Delay",
                  "id": 1,
                  "protoName": "retry_delay"
                }
              },
              "nested": {
                "Delay": {
                  "fields": {
                    "seconds": {
                      "type": "int64",
                      "id": 1
                    },
                    "nanos": {
                      "type": "int32",
                      "id": 2
                    }
                  }
                }
              }
            },
            "Status": {
              "fields": {
                "details": {
                  "rule": "repeated",
                  "type": "Detail",
                  "id": 3
                }
              },
              "nested": {
                "Detail": {
                  "fields": {
                    "typeUrl": {
                      "type": "string",
                      "id": 1,
                      "protoName": "type_url"
                    },
                    "value": {
                      "type": "bytes",
                      "id": 2
                    }
                  }
                }
              }
            }
          }
        }
      }
    }
  }
}
export default descriptor
