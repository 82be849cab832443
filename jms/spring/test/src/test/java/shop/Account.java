package shop;

import jakarta.persistence.Entity;
import jakarta.persistence.Id;
import jakarta.persistence.PostUpdate;
import jakarta.persistence.Transient;
import jakarta.persistence.Version;

/** A row that JPA writes late, and checks for conflicts. */
@Entity
class Account {
    @Id
    String name;
    @Version
    int version;
    int balance;
    @Transient
    Runnable afterUpdate;

    @PostUpdate
    void updated() {
        if (afterUpdate != null) {
            afterUpdate.run();
        }
    }
}
