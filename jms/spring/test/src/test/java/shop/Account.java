package shop;

import jakarta.persistence.Entity;
import jakarta.persistence.Id;
import jakarta.persistence.Version;

/** A row that JPA writes late, and checks for conflicts. */
@Entity
class Account {
    @Id
    String name;
    @Version
    int version;
    int balance;
}
